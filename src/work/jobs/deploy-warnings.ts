import type { Retention } from '../../base/api/stream.ts'
import { counted } from '../../base/errors/text.ts'
import { incompleteWarning, retentionWarning } from '../../events/streams/consumer-warnings.ts'

/** The result of drizzle/functions/jobs/deploy_effects.sql. */
export interface DeployEffects {
  /** Events that waited for a job, and now get no run under any of its names. Counted up to 1,000. */
  left: { job: string; stream: string; events: number }[]
  /** The jobs that the deploy has removed, although they have runs. */
  unhandled: string[]
  /** New jobs that replace one which the database has never seen. */
  unknown: { job: string; replaces: string }[]
  /** Of each stream that declares one. `was` is null if the stream had no events. */
  retentions: {
    stream: string
    declared: Partial<Retention>
    was: Retention | null
    is: Retention
    hasReset: boolean
  }[]
  /** What is new of drizzle/functions/jobs/consumer_risks.sql. */
  consumers: { stream: string; consumer: string; risk: 'incomplete' | 'retention' }[]
}

/** What the log and `millrace deployments use` say about a deploy (J13, J14, C6). */
export function deployWarnings(effects: DeployEffects | null | undefined): string[] {
  if (!effects) return []
  const { left, unhandled, unknown, retentions, consumers } = effects
  return [
    ...left.map(
      ({ job, stream, events }) =>
        `This deploy leaves ${events < 1000 ? '' : 'at least '}${counted(events, 'event')} of the stream "${stream}" without a run of the job "${job}". If that is a mistake, roll back within a day. To rename a job, give the new one \`replaces\`, and the same events`,
    ),
    ...unhandled.map(
      (job) =>
        `The job "${job}" still has runs, but no code. They keep that name, and wait until you declare the job again`,
    ),
    ...unknown.map(
      ({ job, replaces }) =>
        `The job "${job}" replaces "${replaces}", which this database has never had. Check the spelling`,
    ),
    ...retentions.flatMap(retentionWarnings),
    ...consumers.map(({ stream, consumer, risk }) =>
      risk === 'incomplete' ? incompleteWarning(stream, consumer) : retentionWarning(stream, [consumer]),
    ),
  ]
}

const dayMs = 86_400_000
const fields = ['ageMs', 'count', 'keepUnread'] as const
type Field = (typeof fields)[number]
type Value = Retention[Field] | undefined

function retentionWarnings({
  stream,
  declared,
  was,
  is,
  hasReset,
}: DeployEffects['retentions'][number]): string[] {
  return fields.flatMap((field) => {
    const [before, now, wanted] = [was?.[field], is[field], declared[field]]
    if (keepsMore(field, now, wanted))
      return `The stream "${stream}" keeps ${inWords(field, now)}, although the code declares ${inWords(field, wanted)}, because an operator or another app has set that. Declare the same${hasReset ? '' : `, or run \`${commandFor(stream, field, wanted)}\``}`
    if (keepsMore(field, before, now))
      return `This deploy has shortened the retention of the stream "${stream}" from ${inWords(field, before)} to ${inWords(field, now)}`
    return []
  })
}

function keepsMore(field: Field, one: Value, other: Value): boolean {
  // the default of `keepUnread` lies between false and true
  const ofNull = field === 'keepUnread' ? 0.5 : Infinity
  return one !== undefined && other !== undefined && Number(one ?? ofNull) > Number(other ?? ofNull)
}

function inWords(field: Field, value: Value): string {
  if (field === 'keepUnread') return `\`keepUnread: ${value}\``
  if (field === 'count') return value === null ? 'any number of events' : counted(Number(value), 'event')
  return value === null ? 'events of any age' : counted(Number((Number(value) / dayMs).toPrecision(5)), 'day')
}

/** The command line only takes whole days. */
function commandFor(stream: string, field: Field, value: Value): string {
  const days = Number(value) / dayMs
  if (field === 'ageMs' && !Number.isInteger(days)) return `stream.configure({ ageMs: ${value} })`
  if (field === 'keepUnread')
    return `millrace retention ${stream} --${value === null ? 'reset' : 'no'}-keep-unread`
  return `millrace retention ${stream} ${field === 'ageMs' ? `--days ${days}` : `--count ${value}`}`
}
