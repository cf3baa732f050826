/**
 * What never appears in a command as it is. A terminal acts on pasted control characters, and may re-encode what isn't
 * ASCII. Shells disagree about `\` and `!` in quotes, and cmd.exe ignores single quotes.
 */
const unsafe = /[^ -~]|['\\!&|<>]/

/** The URL for an address that somebody has typed, with or without `http://`. A port alone is on localhost. Null: it is no HTTP address. */
export function typedUrl(address: string): URL | null {
  const text = address.trim().replace(/^(https?:\/\/)?:?(?=\d+(?:[/?#]|$))/i, '$1localhost:')
  if (text.startsWith('/')) return null
  try {
    const url = new URL(/^[a-z][a-z\d+.-]*:\//i.test(text) ? text : `http://${text}`)
    return /^https?:$/.test(url.protocol) ? url : null
  } catch {
    return null
  }
}

/**
 * A command for a POSIX shell that posts exactly these bytes. The body comes from the shell's own `printf`, because an
 * argument of curl is limited to 128 KiB, and names a file if it begins with `@`.
 */
export function curlCommand(
  url: URL,
  { headers, body }: { headers: Record<string, string>; body: string },
): string {
  const bytes = Array.from(new TextEncoder().encode(body), (byte) => String.fromCharCode(byte)).join('')
  const lines = [
    `curl -sSi --globoff --noproxy '*' ${argument(url.href)}`,
    // curl drops a header that ends with its colon
    ...Object.entries(headers).map(
      ([name, value]) => `-H ${argument(value ? `${name}: ${value}` : `${name};`)}`,
    ),
    '--data-binary @-',
  ]
  return `${printf(bytes)} |\n${lines.join(' \\\n  ')}`
}

function argument(latin1: string): string {
  return unsafe.test(latin1) ? `"$(${printf(latin1)})"` : `'${latin1}'`
}

function printf(latin1: string): string {
  const octal = (byte: string): string => `\\${byte.charCodeAt(0).toString(8).padStart(3, '0')}`
  return `printf '${latin1.replace(new RegExp(`^-|${unsafe.source}`, 'g'), octal).replaceAll('%', '%%')}'`
}
