import { adoptEnvironment, type Adopted, type Identity } from '../postgres/db/adopt-environment.ts'
import { isMillraceError, MillraceError } from '../base/errors/millrace-error.ts'
import type { Io } from './io.ts'
import { printable } from './printable.ts'
import { createStyle } from './style.ts'
import { withDatabase } from './with-database.ts'

/** The options of `millrace adopt`. */
export interface AdoptFlags {
  environment?: string
  keepWebhooks?: boolean
  keepIdentity?: boolean
  restored?: boolean
  again?: boolean
  dryRun?: boolean
}

/** Adopts the database, or says what it would do. */
export async function runAdopt(io: Io, flags: AdoptFlags): Promise<void> {
  await withDatabase(io, 'millrace adopt', async ({ db, description }) => {
    const adopted = await adoptEnvironment(db, flags).catch(sayHow)
    const style = createStyle(io.stdout, io.env)
    const mark = flags.dryRun === true ? style.yellow('would adopt') : style.green('✓ adopted')
    io.stdout.write(`${mark} schema ${db.schema}: ${description}\n`)
    for (const line of linesOf(adopted, flags.dryRun === true)) io.stdout.write(`  ${line}\n`)
    if (flags.restored === true)
      io.stdout.write('  new offsets      raised by a million, like ids of messages and fences of locks\n')
  })
}

function sayHow(error: unknown): never {
  if (!isMillraceError(error) || error.code !== 'CONFLICT' || !('environment' in error.details)) throw error
  throw new MillraceError(
    'CONFLICT',
    `${error.message}; use --again to adopt it anyway, which pauses its webhooks unless you add --keep-identity. For a copy, pass --environment with another name`,
    { cause: error },
  )
}

function linesOf(
  { before, after, webhooksPaused, queuesPaused, leasesDropped }: Adopted,
  dryRun: boolean,
): string[] {
  const { webhooks, messages, locks } = leasesDropped
  const identity =
    before.installationId === after.installationId
      ? `${after.installationId}, as before`
      : `${before.installationId} -> ${dryRun ? 'a new one' : after.installationId}`
  return [
    `environment      ${nameOf(before)} -> ${nameOf(after)}`,
    `installation id  ${identity}`,
    `webhooks paused  ${webhooksPaused}`,
    `queues paused    ${queuesPaused}`,
    `leases dropped   ${webhooks} of webhooks, ${messages} of messages, ${locks} of locks`,
  ]
}

function nameOf({ environment }: Identity): string {
  return environment === null ? '(none)' : printable(environment)
}
