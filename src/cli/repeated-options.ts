import { isDeepStrictEqual } from 'node:util'
import type { Command } from 'commander'
import type { Io } from './io.ts'
import { createStyle } from './style.ts'
import { usageError } from './usage-error.ts'

/** These choose what a command acts on, so a second value was meant as well as the first. */
const selectors: ReadonlySet<string> = new Set([
  'tenant',
  'key',
  'stream',
  'queue',
  'type',
  'state',
  'problem',
  'filter',
])

/**
 * Makes a command and its subcommands refuse a second value of a selector. Any other option only warns, because
 * scripts override their own defaults that way. No message has values, since they can be secrets.
 */
export function checkRepeatedOptions(command: Command, io: Io): void {
  const earlier = new Map<string, unknown>()
  for (const option of command.options) {
    const name = option.attributeName()
    command.on(`option:${option.name()}`, () => {
      const value: unknown = command.getOptionValue(name)
      const isReplaced = earlier.has(name) && !includes(value, earlier.get(name))
      if (isReplaced && selectors.has(name))
        throw usageError(`${option.long} takes one value: give it once, or run the command for each value`)
      if (isReplaced)
        io.stderr.write(
          `${createStyle(io.stderr, io.env).yellow('warning')} ${option.long} replaces a value that was given before it. Only the last one counts\n`,
        )
      earlier.set(name, value)
    })
  }
  for (const subcommand of command.commands) checkRepeatedOptions(subcommand, io)
}

/** Options that can be repeated add to a list or a map. */
function includes(value: unknown, earlier: unknown): boolean {
  if (typeof value !== 'object' || typeof earlier !== 'object' || !value || !earlier) return value === earlier
  return Object.entries(earlier).every(([key, part]) => isDeepStrictEqual(Reflect.get(value, key), part))
}
