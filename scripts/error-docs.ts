// Generates docs/reference/errors.md from the table of error codes. `npm run docs:code` writes it, and a test
// checks that it is up to date.
import { writeFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { errorTitles } from '../src/base/errors/code-titles.ts'
import { errorStatuses, retryableCodes, type ErrorCode } from '../src/base/errors/codes.ts'

/** The text of docs/reference/errors.md. */
export function errorDocs(): string {
  const rows = (Object.keys(errorStatuses) as ErrorCode[]).map(
    (code) =>
      `| \`${code}\` | ${errorStatuses[code]} | ${retryableCodes.includes(code) ? 'yes' : 'no'} | ${errorTitles[code]} |`,
  )
  return `# Error codes

Every error has one of these codes. Check the code and not the message, because codes never change. If "retry" is
"yes", the same call can succeed later. The client also marks a proxy's error page as \`retryable\`.

Over HTTP, an error is a problem document (\`application/problem+json\`, RFC 9457) with \`type\`, \`title\`,
\`status\`, \`detail\` and \`code\`. If one field is invalid, \`field\` names it. In the library, it's a
\`MillraceError\`, which you can recognize with \`isMillraceError\`.

| code | status | retry | meaning |
| --- | --- | --- | --- |
${rows.join('\n')}
`
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  writeFileSync(new URL('../docs/reference/errors.md', import.meta.url), errorDocs())
}
