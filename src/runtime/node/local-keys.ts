import { randomBytes } from 'node:crypto'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Settings } from '../../admin/settings/settings.ts'
import { isMillraceError } from '../../base/errors/millrace-error.ts'
import { explainFolder } from './open-database.ts'
import { readTextFile } from './text-file.ts'

/** The file with the root key of a development server, in the data folder. */
export const rootKeyFile = 'root-key'
/** The file with the encryption key of a development server, in the data folder. */
export const encryptionKeyFile = 'encryption-key'

/** Settings with both keys. */
type LocalSettings = Settings & { rootKey: string; encryptionKey: string }

/** The settings of a development server. Keys that aren't set are stored in its data folder. */
export async function withLocalKeys(settings: Settings): Promise<LocalSettings> {
  const { dataDir } = settings
  await makeFolder(dataDir)
  const rootKey = settings.rootKey ?? (await localKey(dataDir, rootKeyFile, 'mr_root_'))
  const encryptionKey = settings.encryptionKey ?? (await localKey(dataDir, encryptionKeyFile, 'mr_enc_'))
  // secrets from before a key was set stay readable
  const stored = await readLocalKey(dataDir, encryptionKeyFile)
  const isKnown = stored === null || [encryptionKey, ...settings.previousEncryptionKeys].includes(stored)
  const previousEncryptionKeys = [...settings.previousEncryptionKeys, ...(isKnown ? [] : [stored])]
  return { ...settings, rootKey, encryptionKey, previousEncryptionKeys }
}

/** A new folder tells git to ignore it: it holds the data, and the keys to it. */
async function makeFolder(dataDir: string): Promise<void> {
  const made = await mkdir(dataDir, { recursive: true }).catch(explainFolder)
  if (made !== undefined) await writeFile(join(dataDir, '.gitignore'), '*\n')
}

/** Created at the first start, and only readable by its owner. */
async function localKey(dataDir: string, file: string, prefix: string): Promise<string> {
  const known = await readLocalKey(dataDir, file)
  if (known !== null) return known
  const key = randomKey(prefix)
  try {
    await writeFile(join(dataDir, file), `${key}\n`, { mode: 0o600, flag: 'wx' })
    return key
  } catch (error) {
    // another process that started with the same folder was first
    const theirs = await readLocalKey(dataDir, file)
    if (theirs === null) throw error
    return theirs
  }
}

/** A new key. Its prefix tells people what it is for. */
export function randomKey(prefix: string): string {
  return `${prefix}${randomBytes(24).toString('base64url')}`
}

/** Reads a key from the data folder; null if there is none. */
export async function readLocalKey(dataDir: string, file: string): Promise<string | null> {
  try {
    return readTextFile(join(dataDir, file)).trim() || null
  } catch (error) {
    if (isMillraceError(error)) throw error
    return null
  }
}
