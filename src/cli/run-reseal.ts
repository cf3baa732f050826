import { refuseSetting } from '../postgres/db/address/read-address.ts'
import { encryptionKeyFile, readLocalKey } from '../runtime/node/local-keys.ts'
import { resealSecrets } from '../webhooks/sealing/reseal-secrets.ts'
import { createSealer } from '../webhooks/sealing/seal.ts'
import type { Io } from './io.ts'
import { createStyle } from './style.ts'
import { withDatabase } from './with-database.ts'

/**
 * Encrypts all webhook secrets with the current key. Returns the exit code: 1 if some could not be decrypted.
 *
 * @throws INVALID_SETTING without MILLRACE_ENCRYPTION_KEY
 */
export async function runReseal(io: Io): Promise<number> {
  const unreadable: string[] = []
  await withDatabase(io, 'millrace reseal', async ({ db, description }, settings) => {
    const current =
      settings.encryptionKey ??
      // `millrace dev` keeps the key of the embedded database in its folder
      (settings.databaseUrl === null ? await readLocalKey(settings.dataDir, encryptionKeyFile) : null) ??
      refuseSetting('MILLRACE_ENCRYPTION_KEY', 'is not set: use the key that your running processes have')
    const { previousEncryptionKeys: previous } = settings
    const report = await resealSecrets(db, await createSealer({ current, previous }), { signal: io.signal })
    unreadable.push(...report.unreadable)
    const style = createStyle(io.stdout, io.env)
    const what = `re-encrypted ${report.resealed} secrets, ${report.current} already had this key`
    const isEmpty = report.resealed + report.current + report.unreadable.length === 0
    const mark = report.unreadable.length === 0 && !isEmpty ? style.green('✓') : style.yellow('!')
    io.stdout.write(`${mark} ${what}: ${description}\n`)
    if (isEmpty)
      io.stderr.write('This database has no secrets. Check DATABASE_URL before you remove the old key.\n')
  })
  if (unreadable.length === 0) return 0
  const style = createStyle(io.stderr, io.env)
  io.stderr.write(`${style.red('✗')} encrypted with a key that is not set here: ${unreadable.join(', ')}\n`)
  io.stderr.write('Add that key to MILLRACE_PREVIOUS_ENCRYPTION_KEYS, and run the command again.\n')
  return 1
}
