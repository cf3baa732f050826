import type { JobFailures } from '../../base/api/job-failures.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { cell, type Call } from '../server-command.ts'
import { counted } from '../../base/errors/text.ts'

/** `millrace jobs failures` */
export async function listFailures({ cli, client, options, list }: Call, job: string): Promise<void> {
  const failures = await client.job(job).failures(options)
  await list({
    page: async () => ({ ...failures, next: null }),
    items: (page) => page.groups,
    head: ['state', 'runs', 'latest run', 'error'],
    row: ({ state, count, runId, error }) => [state, count, runId, oneLine(error)].map(cell),
    none: 'No run has failed or is retrying.',
  })
  if (failures.more > 0) cli.io.stderr.write(`Not shown: ${counted(failures.more, 'smaller group')}.\n`)
  if (failures.capped.length > 0) cli.io.stderr.write('Not all runs were counted.\n')
}

/** `millrace jobs retry-all` */
export async function retryAll(
  { cli, client, options, flags, done }: Call<{ error?: string }>,
  job: string,
): Promise<void> {
  if (flags.error?.trim() === '') throw new MillraceError('INVALID_INPUT', '--error must not be empty')
  const wanted = oneLine(flags.error ?? '')
  const failures = await client.job(job).failures(options)
  let [retried, retrying] = [0, 0]
  for (const group of failures.groups.filter(({ error }) => oneLine(error).includes(wanted)))
    if (group.state === 'failed') retried += await client.job(job).retryFailures(group, options)
    // a script that calls this regularly would use up their attempts
    else retrying += group.count
  done({ retried }, `retried ${counted(retried, 'run')}`)
  if (retrying > 0)
    cli.io.stderr.write(
      `Still retrying: ${counted(retrying, 'run')}. \`millrace jobs retry ${cell(job)} ID\` starts one now, and the console all of them.\n`,
    )
  if (isPartial(failures))
    cli.io.stderr.write(
      `Only the largest groups were searched. \`millrace queues redrive ${cell(job)}\` retries every failed run.\n`,
    )
  if (wanted !== '' && !failures.groups.some(({ error }) => oneLine(error).includes(wanted)))
    cli.io.stderr.write(
      `No group has this error. Groups ignore ids, and only their latest error is searched: see \`millrace jobs failures ${cell(job)}\`.\n`,
    )
}

function isPartial({ more, capped }: JobFailures): boolean {
  return more > 0 || capped.includes('failed')
}

/** As the table shows an error, so that text copied from it matches. */
function oneLine(text: string): string {
  return text.replace(/\s+/g, ' ')
}
