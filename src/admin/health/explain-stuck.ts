import type { Stuck } from '../../base/api/stuck.ts'

/** A row of drizzle/functions/readers/stuck_work.sql. */
export interface FoundStuck extends Pick<Stuck, 'kind' | 'name' | 'count' | 'since'> {
  needs: Exclude<Stuck['needs'], 'write'>
  /** What is counted, in the plural. */
  what: string
  /** Depending on `needs`: a schedule, a webhook, a topic, a signal, or the run that holds a key. */
  example: string | null
  isChosen: boolean
  /** It is the queue whose messages wake a consumer. Cancelling them solves nothing. */
  isConsumer: boolean
}

/** Puts into words what is stuck, and what to do. */
export function explainStuck(found: FoundStuck, isCapped: boolean): Stuck {
  const { kind, name, needs, count, since, what, isChosen } = found
  const amount = `${isCapped ? 'at least ' : ''}${count.toLocaleString('en')} ${count === 1 ? what.slice(0, -1) : what}`
  const [why, advice] = wordsFor(found)
  const summary = `has ${amount} ${why}${since === null ? '' : `, since ${since.slice(0, 10)}`}`
  return { kind, name, needs, level: isChosen ? 'note' : 'warn', count, since, summary, advice }
}

function wordsFor({
  kind,
  name,
  needs,
  what,
  example,
  isConsumer,
}: FoundStuck): [why: string, advice: string] {
  if (isConsumer && (needs === 'worker' || needs === 'resume'))
    return [
      'for a consumer that reads nothing meanwhile',
      `${needs === 'resume' ? `Run \`millrace queues resume ${name}\`` : 'Start the app that declares the consumer'}. If the consumer is retired, deploy the app without it.`,
    ]
  const cancel =
    kind === 'job'
      ? `\`millrace jobs runs ${name} --state waiting\` lists the runs${needs === 'signal' ? '' : ' (also try `queued`)'}, and \`millrace jobs cancel ${name} ID\` ends one.`
      : `\`millrace queues show ${name}\` counts the messages by state, \`millrace queues messages ${name} --state STATE\` lists them, and \`millrace queues cancel ${name} ID\` deletes one.`
  const unbind =
    example === null
      ? ''
      : ` Its topic keeps filling it until you run \`millrace topics unbind ${example} ${name}\`.`
  const deleteWebhooks = `If nobody needs them, delete them, as in \`millrace webhooks delete ${example}\`.`
  switch (needs) {
    case 'code':
      return [
        'but no code',
        what === 'schedules'
          ? `They don't fire. Declare the job again, or schedule them for the job that replaces it and delete these, as in \`millrace schedules delete ${example}\`.`
          : `No current deployment declares the job. Declare it again until its runs have ended, or cancel them. ${cancel}${unbind}`,
      ]
    case 'stream':
      return [
        'but no app that declares it',
        `If you renamed the stream, create them again on the new one, with the same secrets, or receivers reject their requests. If something still publishes to it, declare it again. ${deleteWebhooks}`,
      ]
    case 'types':
      return [
        'only for event types that no app declares',
        `If you renamed a type, update their \`types\`. If something still publishes it, declare it again. ${deleteWebhooks}`,
      ]
    case 'worker':
      return ['that no worker takes', `Start its worker. If that is retired, cancel them. ${cancel}${unbind}`]
    case 'key':
      return [
        'behind a run of the same key that waits without a timeout',
        `\`millrace jobs steps ${name} ${example}\` shows what one waits for, and \`millrace jobs cancel ${name} ${example}\` ends it. If it is a signal, send it, and give the \`waitFor\` a \`timeoutMs\`. If runs call each other's keys, use other keys, or \`keyOrder: false\`.`,
      ]
    case 'redrive':
      return [
        'that nobody has sent again or deleted',
        `Dead letters stay until you do. \`millrace queues dead ${name}\` lists them. Then run \`millrace queues redrive ${name}\`, or \`millrace queues purge ${name} --all\`.`,
      ]
    case 'signal':
      return [
        `waiting without a timeout for a signal such as "${example}"`,
        `If it will never come, cancel them, and give the \`waitFor\` a \`timeoutMs\`. ${cancel}`,
      ]
    case 'resume':
      return [
        'held by a pause',
        `${kind === 'queue' ? 'Unless this database is a copy, run' : 'Run'} \`millrace queues resume ${name}\`, or cancel them. ${cancel}${unbind}`,
      ]
    case 'listener':
      return [
        "that a listening session of its server doesn't read",
        'A frozen process can also hold back vacuum, and NOTIFY fails once the queue is full. Restart it, or end its session with `pg_terminate_backend`. In `pg_stat_activity`, it waits for `ClientWrite`, or is idle in a transaction.',
      ]
  }
}
