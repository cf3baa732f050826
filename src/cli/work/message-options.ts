import type { Command } from 'commander'
import { dedupeModes } from '../../base/api/message.ts'
import type { NewMessage } from '../../client/queues.ts'
import { checkJson } from '../check-json.ts'
import type { Io } from '../io.ts'
import { decimal, oneOf, pair, wholeNumber } from '../options.ts'
import { readText } from '../files/source.ts'
import { usageError } from '../usage-error.ts'

const day = 86_400_000

/** The parsed options of a message, besides its data. */
export interface MessageFlags extends Omit<NewMessage, 'data' | 'dataText' | 'headers' | 'backoff'> {
  header?: Record<string, string>
  backoffBaseMs?: number
  backoffFactor?: number
  backoffMaxMs?: number
}

/** Adds the argument for a message's data, and options for everything else. */
export function withMessageOptions(command: Command): Command {
  return command
    .argument('[data]', 'the data as JSON; - reads stdin (default: stdin)')
    .option('-t, --type <type>', 'a type that claims can select')
    .option('-k, --key <key>', 'the ordering key: messages with the same key are processed in order')
    .option('--header <name=value>', 'metadata of the message; may be repeated', pair)
    .option('--priority <n>', 'lower is claimed first (default: 0)', wholeNumber(-32_768, 32_767))
    .option('--delay-ms <ms>', 'how long to wait before it can be claimed', wholeNumber(0, 366 * day))
    .option('--at <time>', 'when it is due, instead of --delay-ms, such as 2030-01-31T09:00:00Z')
    .option(
      '--max-attempts <n>',
      'attempts before it becomes a dead letter (default: 25)',
      wholeNumber(1, 1000),
    )
    .option('--lease-ms <ms>', 'how long a claim holds it (default: 30000)', wholeNumber(1, day))
    .option(
      '--backoff-base-ms <ms>',
      'the longest wait before the first retry (default: 1000)',
      wholeNumber(0, 7 * day),
    )
    .option(
      '--backoff-factor <n>',
      'each retry waits this many times longer than the last (default: 2)',
      decimal(1, 100),
    )
    .option(
      '--backoff-max-ms <ms>',
      'the longest wait between retries (default: 10800000)',
      wholeNumber(0, 7 * day),
    )
    .option(
      '--dedupe-key <key>',
      'prevents duplicates: no other message with this key is sent within the window',
    )
    .option('--dedupe-window-ms <ms>', 'how long the window is (default: a day)', wholeNumber(1, 30 * day))
    .option(
      '--dedupe-mode <mode>',
      'what happens to a duplicate. window: it is dropped; unlessFailed: a failure frees the dedupe key; untilDone: no duplicate until this one is done; debounce: replaces one that has not started; replace: replaces a waiting one (default: window)',
      oneOf(...dedupeModes),
    )
    .option(
      '--max-delay-ms <ms>',
      'with debounce or replace: the longest wait, from the first of the replaced messages',
      wholeNumber(1, 366 * day),
    )
}

/** Builds the message from the options and the data. */
export function messageOf(flags: MessageFlags, dataText: string): NewMessage {
  const { header, backoffBaseMs: baseMs, backoffFactor: factor, backoffMaxMs: maxMs, ...rest } = flags
  const backoff = (baseMs ?? factor ?? maxMs) === undefined ? undefined : { baseMs, factor, maxMs }
  return { ...rest, headers: header, backoff, dataText }
}

/** The data of a command: its argument, or stdin. */
export async function dataOf(io: Io, data: string | undefined): Promise<string> {
  if (data === undefined && io.stdin.isTTY)
    throw usageError('the data is missing: pass it as JSON, or on stdin')
  const text = data === undefined || data === '-' ? await readText(io, '-') : data
  checkJson(text, 'data')
  return text
}
