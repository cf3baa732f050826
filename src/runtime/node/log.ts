import pino from 'pino'
import { withoutValues } from '../../base/errors/query-values.ts'
import { assertLoaded } from '../../admin/settings/loader-mistakes.ts'
import { refuseSetting, unquoted } from '../../postgres/db/address/read-address.ts'
import { describeError, loggable } from '../../base/errors/describe-error.ts'
import { isMillraceError } from '../../base/errors/millrace-error.ts'
import { ofCreateJsonLog } from '../../base/errors/known-options.ts'
import { assertArguments } from '../../base/errors/unknown-options.ts'
import type { Log } from '../../base/ports/ports.ts'

/** Options of {@link createJsonLog}. */
export interface JsonLogOptions {
  /** `debug`, `info`, `warn` or `error`. Default: MILLRACE_LOG_LEVEL, or `info`. */
  level?: string
  /** Default: stdout. */
  to?: { write(line: string): void }
}

const levels = ['debug', 'info', 'warn', 'error']

/**
 * Writes JSON lines, for servers whose logs are collected.
 *
 * @throws INVALID_SETTING for an unknown level
 */
export function createJsonLog(options: JsonLogOptions = {}): Log {
  assertArguments(ofCreateJsonLog, [options])
  const level =
    unquoted((options.level ?? process.env.MILLRACE_LOG_LEVEL ?? '').trim()).toLowerCase() || 'info'
  if (!levels.includes(level)) {
    assertLoaded('MILLRACE_LOG_LEVEL', level)
    refuseSetting('MILLRACE_LOG_LEVEL', `must be one of: ${levels.join(', ')}`)
  }
  const how = { level, base: { service: 'millrace' }, serializers: { err: serializeError } }
  return options.to === undefined ? pino(how) : pino(how, options.to)
}

/** For a terminal: only warnings and errors, in one line each, with all facts that the message leaves out. */
export function createTerminalLog(write: (line: string) => void = console.error): Log {
  const say = (facts: object, message: string): void => {
    const line = `! ${message}${reason(facts)}`
    write(`${line}${othersOf(facts, line)}`)
  }
  return { debug() {}, info() {}, warn: say, error: say }
}

/** An error without parameters and payloads: only its code, message and stack. */
function serializeError(thrown: unknown): object {
  const error = loggable(thrown)
  if (isMillraceError(error)) return { code: error.code, message: error.message, details: error.details }
  const message = describeError(error)
  return error instanceof Error ? { message, stack: error.stack && withoutValues(error.stack) } : { message }
}

function reason(facts: object): string {
  const { err, reason: words } = facts as { err?: unknown; reason?: unknown }
  if (err !== undefined) return `: ${describeError(err)}`
  return typeof words === 'string' ? `: ${words}` : ''
}

function othersOf(facts: object, line: string): string {
  const words = new Set(line.split(/[^\w./-]+/))
  const others = Object.entries(facts).filter(
    ([name, value]) =>
      name !== 'reason' && value && ['string', 'number'].includes(typeof value) && !words.has(String(value)),
  )
  if (others.length === 0) return ''
  return ` (${others.map(([name, value]) => `${name}: ${value}`).join(', ')})`
}
