import type { Command } from 'commander'
import type { ScheduleInput } from '../../client/schedules.ts'
import type { Cli } from '../io.ts'
import { oneOf, wholeNumber } from '../options.ts'
import { cell, count, serverCommand, type Call } from '../server-command.ts'
import { usageError } from '../usage-error.ts'
import { dataOf } from './message-options.ts'

const examples = `
Examples:
  $ millrace schedules put nightly '{}' --queue reports --cron '0 3 * * *' --time-zone Europe/Berlin
  $ millrace schedules put pulse null --stream ticks --type tick --every-ms 60000
  $ millrace schedules run nightly`

/** `millrace schedules put | list | show | pause | resume | run | delete` */
export function addSchedules(program: Command, cli: Cli): void {
  const schedules = program
    .command('schedules')
    .summary('create, list, pause, resume, run and delete schedules')
    .description('Creates, lists, pauses, resumes, runs and deletes schedules.')
    .helpCommand(false)
    .addHelpText('after', examples)
  addPut(schedules, cli)
  serverCommand(schedules, cli, 'list', ({ client, list, style }) =>
    list({
      page: (range) => client.schedules.list(range),
      items: (page) => page.schedules,
      head: ['name', 'when', 'target', 'state', 'next', 'failures'],
      row: ({ name, cron, timeZone, everyMs, target, paused, nextAt, failures }) => [
        cell(name),
        cron === null ? `every ${everyMs} ms` : cell(`${cron} ${timeZone}`),
        `${target.kind} ${cell(target.name)}`,
        paused ? style.yellow('paused') : style.green('active'),
        cell(nextAt),
        count(failures, style.red),
      ],
      none: 'There are no schedules. To create one, see `millrace schedules put --help`.',
    }),
  ).description('List the schedules, and when they are due.')
  serverCommand(schedules, cli, 'show <name>', async ({ client, options, show }, name: string) =>
    show(await client.schedules.get(name, options)),
  ).description('Show a schedule.')
  serverCommand(schedules, cli, 'pause <name>', async ({ client, options, done }, name: string) =>
    done(await client.schedules.pause(name, options), `paused ${name}`),
  ).description('Pause a schedule. Times during the pause are skipped.')
  serverCommand(schedules, cli, 'resume <name>', async ({ client, options, done }, name: string) => {
    const schedule = await client.schedules.resume(name, options)
    done(schedule, `resumed ${name}: fires next at ${cell(schedule.nextAt)}`)
  }).description('Resume a schedule, starting with its next time.')
  serverCommand(schedules, cli, 'run <name>', async ({ client, options, done }, name: string) => {
    const ran = await client.schedules.runNow(name, options)
    done(ran, `sent the message of ${name} as ${ran.number}`)
  }).description('Send the message of a schedule now.')
  serverCommand(schedules, cli, 'delete <name>', async ({ client, options, done }, name: string) => {
    await client.schedules.delete(name, options)
    done({ deleted: true }, `deleted ${name}`)
  }).description('Delete a schedule, but not what it has sent.')
}

type PutFlags = Omit<ScheduleInput, 'target' | 'data' | 'dataText'> & { queue?: string; stream?: string }

function addPut(schedules: Command, cli: Cli): void {
  serverCommand(schedules, cli, 'put', async (call: Call<PutFlags>, name: string, data?: string) => {
    const { queue, stream, ...rest } = call.flags
    if ((queue === undefined) === (stream === undefined))
      throw usageError('choose where to send: --queue or --stream, not both')
    const target = { kind: queue === undefined ? 'stream' : 'queue', name: queue ?? stream ?? '' } as const
    const input = { ...rest, target, dataText: await dataOf(cli.io, data) }
    const schedule = await call.client.schedules.put(name, input, call.options)
    const times = (schedule.nextTimes ?? [schedule.nextAt]).map((time) => cell(time)).join(', ')
    call.done(
      schedule,
      `put ${call.style.bold(name)}: ${schedule.paused ? 'it is still paused' : `fires next at ${times}`}`,
    )
  })
    .description('Create a schedule, or change it.')
    .argument('<name>')
    .argument('[data]', 'the data of each message as JSON; - reads stdin (default: stdin)')
    .option('--queue <queue>', 'send to this queue')
    .option('--stream <stream>', 'publish to this stream, instead of --queue')
    .option('--cron <cron>', 'a cron expression: five fields, or six with seconds first')
    .option('--time-zone <zone>', 'the time zone of the cron (default: UTC)')
    .option('--every-ms <ms>', 'an interval, instead of --cron', wholeNumber(100, 31_536_000_000))
    .option(
      '--catch-up <policy>',
      'which missed times to catch up on: all, last, none (default: last)',
      oneOf('all', 'last', 'none'),
    )
    .option('-t, --type <type>', 'the type of each message')
    .option('-k, --key <key>', 'the ordering key of each message')
}
