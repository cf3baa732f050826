import { resolve } from 'node:path'
import { parse } from 'dotenv'
import { savedUrl } from '../../postgres/embedded/embedded-url.ts'
import type { Variables } from '../../runtime/node/env-files.ts'
import { encryptionKeyFile, randomKey, readLocalKey, rootKeyFile } from '../../runtime/node/local-keys.ts'
import { folderOf } from '../connection.ts'
import type { Io } from '../io.ts'
import type { Platform } from './platforms/platform.ts'
import type { Project } from './project.ts'
import { appendSecrets, canKeepSecrets } from './secrets-file.ts'
import { settingsOfSiblings } from './shared-app.ts'

/**
 * Adds the settings that the app lacks on this computer. If `millrace dev` has run here, these are its database and
 * its keys.
 *
 * @returns the steps that lead to a database with tables
 */
export async function addLocalSettings(
  project: Project,
  platform: Platform,
  { env, sources }: Io,
): Promise<string[]> {
  const { draft } = project
  const { envFiles } = platform
  const known: Variables = Object.assign({}, ...envFiles.toReversed().map((file) => parse(draft.read(file))))
  const dataDir = resolve(draft.folder, folderOf(env))
  const embedded = savedUrl(dataDir)
  // apps that share jobs have to read each other's secrets
  const shared = settingsOfSiblings(project)
  const wanted: Variables = {
    DATABASE_URL: otherAddress(known) === undefined ? embedded : undefined,
    MILLRACE_ROOT_KEY:
      shared.MILLRACE_ROOT_KEY || ((await readLocalKey(dataDir, rootKeyFile)) ?? randomKey('mr_root_')),
    MILLRACE_ENCRYPTION_KEY:
      shared.MILLRACE_ENCRYPTION_KEY ||
      ((await readLocalKey(dataDir, encryptionKeyFile)) ?? randomKey('mr_enc_')),
  }
  const absent = Object.keys(wanted).filter((name) => !known[name])
  const missing = absent.filter((name) => wanted[name] && !env[name])
  const file = envFiles.find((one) => canKeepSecrets(draft, one))
  const place = file ?? 'a file that git ignores'
  for (const name of absent.filter((one) => env[one] && sources[one]))
    draft.left.push(`Your app doesn't read ${sources[name]}: copy ${name} from there to ${place}.`)

  const lines = missing.map((name) => `${name}=${wanted[name]}\n`)
  if (!known.MILLRACE_URL && !sources.MILLRACE_URL)
    lines.push(`# Where Millrace's commands find your app\nMILLRACE_URL=${platform.url}\n`)
  if (file !== undefined && lines.length > 0) appendSecrets(draft, file, lines.join(''))
  if (file === undefined && missing.length > 0)
    draft.left.push(
      `Keys aren't safe in ${envFiles[0]}, which is in git or is a link. Change that, and run init again.`,
    )
  const url = env.DATABASE_URL || known.DATABASE_URL || wanted.DATABASE_URL
  const load = file && platform.howToLoad?.(file)
  const { needsGateway = false } = platform
  return [databaseStep(project, { url, embedded, known, place, needsGateway }), ...(load ? [load] : [])]
}

/** The name of a variable such as POSTGRES_URL. */
function otherAddress(known: Variables): string | undefined {
  return Object.keys(known).find((name) => /^postgres(ql)?:/.test(known[name]!))
}

interface Database {
  url: string | undefined
  embedded: string | undefined
  known: Variables
  place: string
  needsGateway: boolean
}

function databaseStep({ manager: { exec } }: Project, database: Database): string {
  const { url, embedded, known, place, needsGateway } = database
  const migrate = `the tables:\n${exec} millrace migrate`
  // any free port, because Wrangler wants 8787, too
  const dev = `${exec} millrace dev --port 0`
  const other = otherAddress(known)
  if (url === undefined && other !== undefined)
    return `In ${place}, set DATABASE_URL to the address in ${other}. Then create ${migrate}`
  const offline = `running, and copy the lines that it prints to ${place}:\n${exec} millrace dev --database-only`
  if (needsGateway && url === undefined)
    return `Set DATABASE_URL in ${place}, and create ${migrate}\nOr work offline. Keep a local database ${offline}`
  if (needsGateway && url === embedded) return `Keep your database ${offline}`
  if (url === undefined)
    return `Set DATABASE_URL in ${place}, and create ${migrate}\nNo Postgres yet? Keep \`${dev}\` running, and run init again.`
  if (url === embedded) return `Keep your database running:\n${dev}`
  if (/^(?!postgres|jdbc)[\w+]+:/i.test(url))
    return `DATABASE_URL isn't the address of a Postgres server. Set it to one, and create ${migrate}`
  return `Create ${migrate}`
}
