/** What "Copy as curl" says, in English. */
export const curlWords = {
  title: 'Copy as curl',
  address: 'Address on your computer',
  help: 'The command sends this request from your terminal, signed for the endpoint. It leaves out the endpoint’s credentials and custom headers.',
  badAddress: 'Enter an address such as http://localhost:3000/webhooks',
  copy: 'Copy command',
  copied: 'Copied.',
  notCopied: 'Your browser refused to copy. Copy the selected command yourself.',
  run: 'Run it in bash or zsh within five minutes. After that, copy it again for a new signature.',
  omitted: 'These headers may be secret, and are left out:',
}
