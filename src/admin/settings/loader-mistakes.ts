// The tools that load a .env file disagree on comments, quotes and `$`. No message repeats a value, which may be a secret.
import { refuseSetting } from '../../postgres/db/address/read-address.ts'

const signs: [RegExp, string][] = [
  [/^[‘-‟«»]/, 'is in curly quotes: use straight ones, or none'],
  [
    /\r(?!\n)|^(?!export\s)\S.*(?:MILLRACE_\w+|DATABASE_URL\w*)=/,
    'runs into the next line of its file: end each line with LF or CRLF, not with a carriage return alone',
  ],
  [
    // in `host=… password=…`, and before the host of a URL, a # can belong to the password
    /^(?!(?:psql )?["']?[a-z_]+ ?=|[^#]*#.*@[^\s@]*[:/]).*(?:\s#|#\s)|^(["'])[^"']*\1#/,
    'has a comment in its value, which systemd and Docker keep: put the comment on a line of its own',
  ],
  [/^["'][^"']*$/, 'has a quote that is never closed'],
  [
    /\$\{[{\w. ]+(?:\}|:-)|^["']?\$[A-Z_]+["']?$|^[^=]*@\$[A-Z_]+(?:[:/][^@]*)?$/,
    "refers to a variable that is not set, or that its loader doesn't replace: write the value itself",
  ],
]

/** What a value has kept of the syntax of its file; undefined: nothing. */
export function loaderMistakeIn(value: string): string | undefined {
  return signs.find(([pattern]) => pattern.test(value.trim()))?.[1]
}

/** The same for a key, which also keeps its quotes. */
export function loaderMistakeInKey(value: string): string | undefined {
  const isQuoted = /^(["']).*\1$/.test(value.trim())
  return loaderMistakeIn(value) ?? (isQuoted ? 'has quotes in its value, which Docker keeps' : undefined)
}

/** @throws INVALID_SETTING, see {@link loaderMistakeIn} */
export function assertLoaded(name: string, value: string): void {
  const mistake = loaderMistakeIn(value)
  if (mistake !== undefined) refuseSetting(name, mistake)
}
