import { runCli } from '../../../src/cli/run.ts'
import type { Io, TextOutput } from '../../../src/cli/io.ts'
import { systemClock } from '../../../src/base/ports/system-ports.ts'
import { createWaiters } from '../../support/waiters.ts'
import type { ApiServer } from '../../support/api-server.ts'

/** A command that runs in this process. */
export interface RunningCommand {
  /** All that it has printed so far. */
  out(): string
  err(): string
  /** How often it has written to its output. */
  writes(): number
  /** Resolves once its output satisfies the condition. */
  until(met: (out: string, err: string) => boolean): Promise<void>
  /** Ctrl-C. */
  interrupt(): void
  done: Promise<number>
}

/** What a command printed, and its exit code. */
export interface CommandResult {
  code: number
  out: string
  err: string
}

/** The surroundings of a command in a test. */
export interface CommandOptions {
  env?: Record<string, string | undefined>
  /** Default: a folder without `.env` files. */
  cwd?: string
  /** Absent: a terminal at which nobody types. */
  stdin?: string | Uint8Array | AsyncIterable<Uint8Array>
  /** What somebody types at the terminal. */
  typed?: string
  /** Whether the outputs are terminals. Default false. */
  tty?: boolean
  fetch?: typeof globalThis.fetch
}

export function start(args: string[], options: CommandOptions = {}): RunningCommand {
  const waiters = createWaiters()
  const texts = { out: '', err: '' }
  let writes = 0
  const output = (name: 'out' | 'err'): TextOutput => ({
    write(text) {
      texts[name] += text
      if (name === 'out') writes++
      waiters.changed()
    },
    drained: async () => {},
    isTTY: options.tty ?? false,
    columns: 80,
  })
  const stop = new AbortController()
  const io: Io = {
    stdin: stdinOf(options),
    stdout: output('out'),
    stderr: output('err'),
    env: options.env ?? {},
    sources: {},
    cwd: options.cwd ?? import.meta.dirname,
    signal: stop.signal,
    fetch: options.fetch ?? fetchOwnServers,
    clock: systemClock,
  }
  return {
    out: () => texts.out,
    err: () => texts.err,
    writes: () => writes,
    until: (met) =>
      waiters.until(
        () => met(texts.out, texts.err),
        60_000,
        () => `printed ${JSON.stringify(texts)}`,
      ),
    interrupt: () => stop.abort('SIGINT'),
    done: runCli(args, io),
  }
}

export async function run(args: string[], options: CommandOptions = {}): Promise<CommandResult> {
  const command = start(args, options)
  const code = await command.done
  return { code, out: command.out(), err: command.err() }
}

/** Without MILLRACE_URL, commands try the default port, where somebody's own server may be running. */
function fetchOwnServers(...[input, init]: Parameters<typeof fetch>): Promise<Response> {
  if (new URL(input instanceof Request ? input.url : input).port !== '8787') return fetch(input, init)
  const cause = Object.assign(new Error('connect ECONNREFUSED'), { code: 'ECONNREFUSED' })
  return Promise.reject(new TypeError('fetch failed', { cause }))
}

/** The environment by which a command finds a server. */
export function envOf(server: Pick<ApiServer, 'url' | 'rootKey'>): Record<string, string> {
  return { MILLRACE_URL: server.url, MILLRACE_KEY: server.rootKey }
}

function stdinOf({ stdin, typed = '' }: CommandOptions): Io['stdin'] {
  const given = stdin ?? typed
  const chunks = typeof given === 'string' ? [new TextEncoder().encode(given)] : given
  async function* read(): AsyncGenerator<Uint8Array, void, undefined> {
    if (chunks instanceof Uint8Array) yield chunks
    else yield* chunks
  }
  return { isTTY: stdin === undefined, [Symbol.asyncIterator]: read }
}
