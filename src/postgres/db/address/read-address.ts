import { MillraceError } from '../../../base/errors/millrace-error.ts'
import { parseUrl, pastedUrl } from '../../../base/errors/parse-url.ts'

/** Throws. The problem never contains any part of the address, because that has a password. */
export type Refuse = (problem: string) => never

/** Refuses with INVALID_SETTING, and the name of the setting before the problem. */
export function refuseSetting(setting: string, problem: string): never {
  throw new MillraceError('INVALID_SETTING', `${setting} ${problem}`, { details: { setting } })
}

/** For a value that is too short. Only its file could show that a loader has cut it. */
export const mayBeCut: string =
  'If it comes from a .env file, a # without quotes may have cut it, or a $ may have been taken for a variable'

/** A text without the quotes around it, which Docker and dashboards keep from a line of a `.env` file. */
export function unquoted(text: string): string {
  return text.replace(/^(["'`])(.*)\1$/s, '$2').trim()
}

/**
 * Reads the address of a database as people paste it: in quotes, after `psql` or its variable's name, for JDBC or
 * SQLAlchemy, or as `host=… dbname=…`.
 *
 * @returns a URL that `new URL` and all drivers read alike; a plain one is unchanged
 */
export function readAddress(text: string, refuse: Refuse): string {
  const bare = unquoted(unquoted(text.trim()).replace(/^(psql\s+|(export\s+)?[A-Z_]*URL\w*\s*=\s*)/, ''))
  if (/[:=]([[<{](your[-_ ])?password[\]>}]|\*{4,})(@|&|\s|$)/i.test(bare))
    refuse("has the dashboard's placeholder instead of a password")
  if (/\$\{[{\w. ]+\}/.test(bare)) refuse('refers to a variable that is not set')
  const url = (fromKeywords(bare) ?? pastedUrl(bare))
    .replace(/^(?:jdbc:)?(postgres(?:ql)?)(?:\+\w+)?:/i, (_, scheme: string) => `${scheme.toLowerCase()}:`)
    .replaceAll(' ', '%20')
  if (!/^postgres(ql)?:\/\//.test(url)) refuse(`must begin with postgres:// or postgresql://${hintFor(url)}`)
  // a Unix socket has no host, which the URL parser only accepts without user and port
  const withHost = url.replace(/^(\w+:\/\/(?:[^/?#]*@)?)(?=(:\d+)?([/?]|$))/, `$1${noHost}`)
  const parsed = parse(withHost, refuse)
  const before = parsed.href
  applyParameters(parsed, refuse)
  if (parsed.hostname === noHost) return withoutHost(parsed)
  return parsed.href === before ? url : parsed.href
}

/** Where an address from {@link readAddress} leads. The host can be the folder of a socket, or empty: the default. */
export function placeOf(address: string): { host: string; port: string; path: string } {
  const { hostname, port, pathname: path, searchParams: query } = new URL(address)
  return { host: query.get('host') || decodeURIComponent(hostname), port: query.get('port') || port, path }
}

/** `pg` can't fail over between hosts. */
export const severalHosts: string = 'names several hosts: use one, which leads to the primary'

const noHost = 'no-host.invalid'
const notEncoded =
  'is not a valid URL: percent-encode special characters in user and password (# is %23, / is %2F, ? is %3F, % is %25)'

function hintFor(text: string): string {
  if (text.startsWith('prisma')) return ": use the database's direct TCP address, not Prisma's proxy"
  return /^-|psql|;/.test(text) ? ': copy the connection string in its URL form' : ''
}

function parse(text: string, refuse: Refuse): URL {
  const [, authority = '', path = '', query = '', fragment = ''] =
    /\/\/([^/?#]*)([^?#]*)\??([^#]*)(.*)/s.exec(text)!
  // After an unencoded / ? or #, the start of a password would pass for the host, and show up in messages.
  const endsEarly =
    fragment.includes('@') ||
    (authority.includes('@') ? /@[^@/:.]*[/:.]/ : /@/).test(path) ||
    query.split('&').some((pair) => pair.includes('@') && !/^[a-z_]{4,}=/.test(pair))
  if (endsEarly && authority.includes(':')) refuse(notEncoded)
  const host = authority.slice(authority.lastIndexOf('@') + 1)
  if (parseUrl(text) === undefined)
    refuse(
      host.includes(',')
        ? severalHosts
        : `has no valid host and port: write user:password@host:5432, and an IPv6 address in [brackets]${text.includes('@') ? '' : `. ${mayBeCut}`}`,
    )
  try {
    decodeURIComponent(authority)
  } catch {
    refuse(notEncoded)
  }
  return new URL(text)
}

/** `psql` obeys these parameters. Drivers ignore them, and so would use another database. */
function applyParameters(url: URL, refuse: Refuse): void {
  if (url.search.includes('&amp;')) url.search = url.search.replaceAll('&amp;', '&')
  const { dbname, host, hostaddr, service } = Object.fromEntries(url.searchParams)
  if (dbname) {
    const path = `/${encodeURI(dbname)}`
    if (url.pathname.length > 1 && url.pathname !== path) refuse('names two databases: remove dbname')
    url.pathname = path
    url.searchParams.delete('dbname')
  }
  if (url.hostname === noHost && !host && (hostaddr || service))
    refuse('needs a host: hostaddr and service are not supported')
}

function withoutHost({ protocol, username, password, port, pathname, searchParams: query }: URL): string {
  for (const [name, value] of Object.entries({ user: username, password, port }))
    if (value !== '' && !query.get(name)) query.set(name, decodeURIComponent(value))
  return `${protocol}//${pathname}${query.size === 0 ? '' : `?${query}`}`
}

/** Converts libpq's other form, `host=db user=app password='a b'`. Undefined: it is something else. */
function fromKeywords(text: string): string | undefined {
  const pair = /\b([a-z_]+)\s*=\s*(?:'((?:\\.|[^'\\])*)'|((?:\\.|[^\s\\])+))\s*/gy
  if (text.replace(pair, '') !== '') return undefined
  const values = Array.from(text.matchAll(pair), ([, name, quoted, plain]): [string, string] => [
    name!,
    (quoted ?? plain!).replace(/\\(.)/g, '$1'),
  ])
  const { host = '', port, user = '', password = '', ...rest } = Object.fromEntries(values)
  // .NET separates with semicolons
  if (!(host || rest.dbname) || host.includes(';')) return undefined
  const login = [user, password].map(encodeURIComponent).join(':')
  const name = host.includes(':') && !host.startsWith('/') ? `[${host}]` : encodeURIComponent(host)
  return `postgres://${login}@${name}${port ? `:${port}` : ''}?${new URLSearchParams(rest)}`
}
