import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'dotenv'
import { decodeText } from './text-file.ts'

/** The variables of a process. */
export type Variables = Record<string, string | undefined>

/** An environment, completed from files. */
export interface FoundSettings {
  env: Variables
  /** The file that each variable came from. Those of the real environment aren't listed. */
  sources: Variables
  /** Why a setting that a file names can't be read from it. */
  unreadable?: Variables
}

/** Earlier ones win, as in Wrangler and Next.js. */
const envFiles = ['.dev.vars', '.env.local', '.env']

/** Other variables in these files, such as PORT, are meant for the app. */
const ownName = /^(DATABASE_URL(_UNPOOLED)?|MILLRACE_\w+)$/

/** The settings that say where the data is. */
export const addressSettings: readonly string[] = ['DATABASE_URL', 'DATABASE_URL_UNPOOLED']

/** These would do harm with another database than the one that they were written for. */
export const settingsOfDatabase: readonly string[] = [
  ...addressSettings,
  ...['MILLRACE_ENCRYPTION_KEY', 'MILLRACE_PREVIOUS_ENCRYPTION_KEYS', 'MILLRACE_ENVIRONMENT'],
  ...['MILLRACE_ALLOW_INSECURE_TARGETS', 'MILLRACE_DOORBELL_URL', 'MILLRACE_NEON_GATEWAY'],
  'MILLRACE_DATABASE_CA',
]

interface EnvFile {
  name: string
  values: Record<string, string>
  unreadable: Variables
  text: string
}

/**
 * Adds Millrace's settings from the `.dev.vars`, `.env.local` and `.env` of a folder to the real environment, which
 * wins, even with an empty value.
 *
 * @param warn gets a line for each file or line that can't be read
 */
export function withEnvFiles(real: Variables, folder: string, warn: (line: string) => void): FoundSettings {
  const files = envFiles.map((name) => readEnvFile(folder, name, warn))
  const all: Variables = Object.assign({}, ...files.map(({ values }) => values).toReversed(), real)
  const databaseIn = ({ DATABASE_URL: address }: Variables): string | undefined =>
    address && expand(address, all, real, [])
  const inFiles = files.map(({ values }) => databaseIn(values)).find(Boolean)
  const isOverridden = inFiles !== undefined && (databaseIn(real) ?? inFiles) !== inFiles
  const unreadable: Variables = Object.assign({}, ...files.map((file) => file.unreadable).toReversed())
  const found: FoundSettings = { env: { ...real }, sources: {}, unreadable }
  for (const { name: file, values, text } of files) {
    // otherwise, `migrate` could use the direct address of another database
    const chosen = databaseIn(found.env)
    const isForOther = chosen !== undefined && chosen !== databaseIn(values)
    const leftOut = isOverridden ? settingsOfDatabase : isForOther ? addressSettings : []
    for (const [name, value] of Object.entries(values)) {
      if (!ownName.test(name) || found.env[name] !== undefined || leftOut.includes(name)) continue
      found.env[name] = file === '.dev.vars' ? value : expand(value, all, real, [name])
      found.sources[name] = file
      // no refusal, because secrets may have been encrypted with a key that was read like this
      if (found.env[name].includes('\ufffd'))
        warn(
          `${file}: ${name} is not UTF-8, but perhaps Windows-1252, so some of its characters are lost. Saving the file as UTF-8 changes the value`,
        )
      const isReplaced = ![value, value.replaceAll('\\$', '$')].includes(found.env[name])
      if (isReplaced && text.includes(`${name}='${value}'`))
        warn(
          `${file}: a variable in ${name} is replaced despite the single quotes, as in Next.js. A shell and \`node --env-file\` keep it, so they get another value`,
        )
    }
  }
  return found
}

/** Takes back what files have added. */
export function withoutFromFiles<Found extends FoundSettings>(found: Found, names: readonly string[]): Found {
  const kept = (all: Variables): Variables =>
    Object.fromEntries(Object.entries(all).filter(([name]) => !(names.includes(name) && found.sources[name])))
  return { ...found, env: kept(found.env), sources: kept(found.sources) }
}

/** A name, its value up to a `#`, and what follows that without a space. */
const cutLines = /^[ \t]*(?:export[ \t]+)?(\w+)[ \t]*[=:]([^#\n]*)#(\S+)/gm

function readEnvFile(folder: string, name: string, warn: (line: string) => void): EnvFile {
  let bytes = Buffer.alloc(0)
  try {
    bytes = readFileSync(join(folder, name))
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    // Python's virtual environments are often a folder named .env
    if (code !== 'ENOENT' && code !== 'EISDIR')
      warn(`${name} can't be read (${code}), so its settings are missing`)
  }
  const text = decodeText(bytes)
  const values = parse(text)
  const mixed = `${name} mixes UTF-8 and UTF-16, or is UTF-16 without a byte-order mark, so settings may be missing: save it as UTF-8`
  const unreadable: Variables = {}
  // without zero bytes and byte-order marks, a name looks the same in both encodings
  const ascii = bytes
    .toString('latin1')
    .replaceAll('\0', '')
    .replace(/\xff\xfe|\xfe\xff|\xef\xbb\xbf/g, '\n')
  for (const setting of missingIn(ascii, values)) unreadable[setting] = mixed
  for (const setting of missingIn(text, values))
    unreadable[setting] = `${name}: write ${setting} as ${setting}=value`
  for (const cause of new Set([text.includes('\0') && mixed, ...Object.values(unreadable)]))
    if (cause) warn(cause)
  for (const [, setting = '', kept = '', rest = ''] of text.matchAll(cutLines)) {
    const value = kept.trimStart()
    if (!ownName.test(setting) || value !== values[setting] || value === '') continue
    // Without quotes, # starts a comment. Half a password must not pass for a host, so let the address be refused.
    if (value.includes('://') && rest.includes('@')) values[setting] = `${value}#@`
    else warn(`${name}: ${setting} ends at its #, which starts a comment outside of quotes`)
  }
  return { name, values, unreadable, text }
}

/** The settings that begin a line, also in the syntax of a shell, but didn't get a value. */
function missingIn(text: string, values: Variables): string[] {
  const starts = text.matchAll(/^[ \t]*(?:(?:set|setx|setenv|export) +(?:-\w+ +)*|\$env:)?["']?(\w+)/gim)
  return Array.from(starts, ([, name = '']) => name).filter((name) => ownName.test(name) && !(name in values))
}

/**
 * Replaces `$NAME`, `${NAME}` and `${NAME:-default}`. An unknown name stays, since it may be part of a password, and a value
 * of the real environment is taken as it is.
 */
function expand(value: string, all: Variables, real: Variables, within: readonly string[]): string {
  const reference = /\\\$|\$\{(\w+)(?::-([^}]*))?\}|\$([A-Za-z]\w*)/g
  return value.replace(reference, (whole, braced?: string, otherwise?: string, bare?: string) => {
    const name = braced ?? bare
    if (name === undefined) return '$'
    const other = Object.hasOwn(all, name) && !within.includes(name) ? all[name] : undefined
    if (!other) return otherwise ?? other ?? whole
    return other === real[name] ? other : expand(other, all, real, [...within, name])
  })
}
