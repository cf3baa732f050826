import { isDeepStrictEqual } from 'node:util'
import type { Command } from 'commander'
import type { Io } from './io.ts'
import { createStyle } from './style.ts'

/**
 * Makes a command and its subcommands warn if a repeated option replaces an earlier value. They can't refuse it, because
 * scripts override their own defaults that way. The warning has no values, since they can be secrets.
 */
export function warnOfRepeatedOptions(command: Command, io: Io): void {
  const earlier = new Map<string, unknown>()
  for (const option of command.options) {
    const name = option.attributeName()
    command.on(`option:${option.name()}`, () => {
      const value: unknown = command.getOptionValue(name)
      if (earlier.has(name) && !includes(value, earlier.get(name)))
        io.stderr.write(
          `${createStyle(io.stderr, io.env).yellow('warning')} ${option.long} replaces a value that was given before it. Only the last one counts\n`,
        )
      earlier.set(name, value)
    })
  }
  for (const subcommand of command.commands) warnOfRepeatedOptions(subcommand, io)
}

/** Options that can be repeated add to a list or a map. */
function includes(value: unknown, earlier: unknown): boolean {
  if (typeof value !== 'object' || typeof earlier !== 'object' || !value || !earlier) return value === earlier
  return Object.entries(earlier).every(([key, part]) => isDeepStrictEqual(Reflect.get(value, key), part))
}
