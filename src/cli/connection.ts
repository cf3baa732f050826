import { join } from 'node:path'
import { assertLoaded, loaderMistakeIn } from '../admin/settings/loader-mistakes.ts'
import { createClient, type Client } from '../client/client.ts'
import { isLoopback } from '../postgres/db/address/is-local.ts'
import { unquoted } from '../postgres/db/address/read-address.ts'
import { isMillraceError, MillraceError } from '../base/errors/millrace-error.ts'
import { readLocalUrl } from '../runtime/node/local-url.ts'
import { readTextFile } from '../runtime/node/text-file.ts'
import type { Io } from './io.ts'
import { parseUrl, pastedUrl } from '../base/errors/parse-url.ts'

/** The server that the commands talk to, and the key they use. */
export interface Server {
  url: string
  /** The file that the address came from, if any. */
  file?: string | undefined
  /** The key, and where it came from, for messages. Null: none was found. */
  key: { value: string; source: string } | null
}

const defaultUrl = 'http://localhost:8787'

/**
 * MILLRACE_URL, or the server that runs on the data folder, or `http://localhost:8787`, with MILLRACE_KEY, MILLRACE_ROOT_KEY, or the key that
 * a local server has left in its data folder. A running local server comes before an address from a file, which may be production's.
 */
export function findServer(env: Io['env'], sources: Io['sources'] = {}): Server {
  const local = readLocalUrl(folderOf(env))
  const named = local !== null && sources.MILLRACE_URL ? '' : unquoted(pastedUrl(env.MILLRACE_URL ?? ''))
  assertLoaded('MILLRACE_URL', named)
  const url = named || local || defaultUrl
  const file = named ? sources.MILLRACE_URL : undefined
  // never send a key to another machine than the one that it was written down for
  const fits = (name: string): boolean =>
    file !== undefined || (isLoopback(url) && !(name === 'MILLRACE_KEY' && local !== null))
  const given = ['MILLRACE_KEY', 'MILLRACE_ROOT_KEY'].filter((name) => env[name]?.trim())
  const name = given.find((one) => !sources[one]) ?? given.find(fits)
  if (name === undefined) return { url, file, key: isLoopback(url) ? keyFromFolder(env) : null }
  const source = sources[name] ? `${name} in ${sources[name]}` : name
  return { url, file, key: { value: env[name]!.trim(), source } }
}

/**
 * A client of the server that the environment names.
 *
 * @throws INVALID_SETTING
 */
export function connect(io: Io): Client {
  const { url, file, key } = findServer(io.env, io.sources)
  if (file !== undefined && parseUrl(url) !== undefined && !isLoopback(url))
    io.stderr.write(`Using ${new URL(url).origin} (MILLRACE_URL in ${file}).\n`)
  try {
    return createClient({ url, key: key?.value ?? null, fetch: io.fetch })
  } catch (error) {
    if (!isMillraceError(error)) throw error
    const setting = error.details.field === 'url' ? 'MILLRACE_URL' : (key?.source ?? 'MILLRACE_KEY')
    const problem =
      loaderMistakeIn(setting === 'MILLRACE_URL' ? url : key!.value) ?? error.message.replace(/^\w+ /, '')
    throw new MillraceError('INVALID_SETTING', `${setting} ${problem}`, { details: { setting } })
  }
}

/** The data folder of a development server. */
export function folderOf(env: Io['env']): string {
  return unquoted(env.MILLRACE_DATA_DIR?.trim() ?? '') || '.millrace'
}

function keyFromFolder(env: Io['env']): Server['key'] {
  const source = join(folderOf(env), 'root-key')
  try {
    const value = readTextFile(source).trim()
    return value === '' ? null : { value, source }
  } catch (error) {
    if (isMillraceError(error)) throw error
    // missing, or owned by another user: the server will say that it needs a key
    return null
  }
}
