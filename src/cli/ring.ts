import type { Command } from 'commander'
import { doorbellUrl, ringDoorbell, type RingAnswer } from '../runtime/doorbell/ring-doorbell.ts'
import { isMillraceError } from '../base/errors/millrace-error.ts'
import { readSettings, required } from '../admin/settings/settings.ts'
import type { Cli, Io } from './io.ts'
import { createStyle } from './style.ts'

const notes = `
It wakes a sleeping forwarder (MILLRACE_SLEEP=1), and makes it check for work at once. Calling it too often does no harm.

Settings:
  MILLRACE_DOORBELL_URL     its address (default: http://127.0.0.1:8790/doorbell)
  MILLRACE_DOORBELL_SECRET  the same as the forwarder's`

const defaultUrl = 'http://127.0.0.1:8790/doorbell'
/** An edge app gives up sooner, but a person can wait. */
const timeoutMs = 10_000

/** `millrace ring` */
export function addRing(program: Command, cli: Cli): void {
  program
    .command('ring')
    .summary('wake a sleeping forwarder')
    .description("Sends a signed request to a forwarder's doorbell.")
    .option('--json', 'print the response as JSON')
    .addHelpText('after', notes)
    .action(async ({ json = false }: { json?: boolean }) => {
      const { io } = cli
      const { url, answer } = await ring(io)
      if (answer.status !== 202) throw refused(url, answer)
      io.stdout.write(
        json ? `${JSON.stringify({ url, mode: answer.mode })}\n` : `${heard(io, url, answer)}\n`,
      )
    })
}

async function ring(io: Io): Promise<{ url: string; answer: RingAnswer }> {
  const { doorbell } = readSettings(io.env)
  const secret = required(doorbell.secret, 'MILLRACE_DOORBELL_SECRET')
  const url = doorbellUrl(doorbell.url ?? defaultUrl)
  const ports = { clock: io.clock, fetch: io.fetch }
  try {
    const answer = await ringDoorbell({
      url,
      secret,
      ports,
      ring: { streamIds: 'all' },
      timeoutMs,
      signal: io.signal,
    })
    return { url, answer }
  } catch (error) {
    if (!isMillraceError(error) || error.code !== 'SERVER_UNREACHABLE') throw error
    // SERVER_UNREACHABLE would be explained as a missing API server
    throw new Error(`can't reach a forwarder at ${url}: is it running, with MILLRACE_DOORBELL_SECRET set?`, {
      cause: error,
    })
  }
}

function heard(io: Io, url: string, { mode }: RingAnswer): string {
  const mark = createStyle(io.stdout, io.env).green('✓')
  const state =
    mode === 'sleeping' ? 'it was sleeping, and is waking up' : `it was awake (${mode ?? 'no mode'})`
  return `${mark} rang ${url}: ${state}`
}

function refused(url: string, { status }: RingAnswer): Error {
  const reasons: Record<number, string> = {
    401: 'it rejected the signature: check MILLRACE_DOORBELL_SECRET, and the clock of this machine',
    404: 'there is no doorbell at this address',
    409: 'it has already received this ring',
  }
  return new Error(`${url} answered ${status}: ${reasons[status] ?? 'this is not a Millrace doorbell'}`)
}
