import { Option, type Command } from 'commander'
import type { Retention } from '../client/types.ts'
import { retentionWarning } from '../events/streams/consumer-warnings.ts'
import type { Cli } from './io.ts'
import { numberOrNone } from './options.ts'
import { cell, serverCommand, type Call } from './server-command.ts'
import { counted } from '../base/errors/text.ts'

interface Flags {
  days?: number | 'none'
  count?: number | 'none'
  keepUnread?: boolean
  resetKeepUnread?: true
}

const dayMs = 86_400_000

const notes = `
Without options, it changes nothing. Deleted events cannot be read or sent again.
By default, an expired event waits up to 90 days for a consumer or webhook that hasn't read it.
The age of existing events counts from when you first set --days.
If your app declares a retention, a deploy keeps a longer one, and undoes a shorter one.

Examples:
  $ millrace retention orders --days 30
  $ millrace retention orders --days none --count none
  $ millrace retention millrace.audit --days 400`

/** `millrace retention` */
export function addRetention(program: Command, cli: Cli): void {
  serverCommand(program, cli, 'retention <stream>', retention)
    .summary('show or set how long a stream keeps its events')
    .description('Shows or sets how long a stream keeps its events.')
    .option('--days <n>', 'delete events after this many days, or none', numberOrNone(1, 36_500))
    .option('--count <n>', 'keep only this many events, or none', numberOrNone(0, Number.MAX_SAFE_INTEGER))
    .option('--keep-unread', 'keep unread events without an end, also for disabled webhooks')
    .option('--no-keep-unread', 'delete unread events too')
    .addOption(
      new Option('--reset-keep-unread', 'keep unread events for up to 90 days more').conflicts('keepUnread'),
    )
    .addHelpText('after', notes)
}

async function retention({ cli, client, options, flags, done }: Call<Flags>, name: string): Promise<void> {
  const { days, count } = flags
  const keepUnread = flags.resetKeepUnread ? null : flags.keepUnread
  const change: Partial<Retention> = {
    ...(days !== undefined && { ageMs: days === 'none' ? null : days * dayMs }),
    ...(count !== undefined && { count: count === 'none' ? null : count }),
    ...(keepUnread !== undefined && { keepUnread }),
  }
  const stream = client.stream(name)
  // fails for a misspelled name, for which `configure` would create a stream
  const { retention: current, consumers } = await stream.info(options)
  const kept = Object.keys(change).length === 0 ? current : await stream.configure(change, options)
  done(kept, `${cell(name)} keeps ${describeRetention(kept)}`)
  const rebuildable = consumers.filter(({ managed }) => managed?.hasReset).map((one) => one.name)
  if (rebuildable.length > 0 && (kept.ageMs ?? kept.count) !== null)
    cli.io.stderr.write(`${cell(retentionWarning(name, rebuildable))}: --days none --count none\n`)
}

function describeRetention({ ageMs, count, keepUnread }: Retention): string {
  if (ageMs === null && count === null) return 'its events forever'
  const events = count === null ? 'its events' : `its newest ${counted(count, 'event')}`
  const age = ageMs === null ? '' : ` for ${counted(Number((ageMs / dayMs).toPrecision(5)), 'day')}`
  if (keepUnread === false) return `${events}${age}`
  return `${events}${age}, and those that a consumer or webhook hasn't read yet${keepUnread ? '' : ' for up to 90 days more'}`
}
