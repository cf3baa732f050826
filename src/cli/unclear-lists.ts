import type { Command } from 'commander'
import type { Io } from './io.ts'
import { list } from './options.ts'
import { printable } from './printable.ts'
import { createStyle } from './style.ts'
import { usageError } from './usage-error.ts'

/** Whether an entry of a comma-separated list looks like a list with other separators, or a part of one. */
export function isUnclearEntry(entry: string): boolean {
  return /^#|[\s;|"'{}[\]]/.test(entry)
}

/** A list in JSON, in Postgres's form, or with another separator. */
const otherList = /^[[{"']|[;|]/

/** Refuses a list in another form. Other unclear entries only get a warning, because a type can be `Order Placed`. */
export function checkLists(command: Command, io: Io): void {
  for (const option of command.options) {
    // the names of a table's columns often have spaces
    if (option.parseArg !== list || option.long === '--ignore') continue
    const entries: string[] = command.getOptionValue(option.attributeName()) ?? []
    if (entries.some((one) => otherList.test(one)))
      throw usageError(
        `${option.long} takes a list such as a,b: without brackets, quotes or other separators`,
      )
    const entry = entries.find(isUnclearEntry)
    if (entry === undefined) continue
    const text = `${option.long} takes \`${entry}\` as one name. Write a list as a,b`
    io.stderr.write(`${createStyle(io.stderr, io.env).yellow('warning')} ${printable(text)}\n`)
  }
}
