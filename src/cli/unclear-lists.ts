import type { Command } from 'commander'
import type { Io } from './io.ts'
import { list } from './options.ts'
import { printable } from './printable.ts'
import { createStyle } from './style.ts'

/** Whether an entry of a comma-separated list looks like a list with other separators, or a part of one. */
export function isUnclearEntry(entry: string): boolean {
  return /^#|[\s;|"'{}[\]]/.test(entry)
}

/** Warns of such entries in a command's options. It can't refuse them, because a type may have such a name. */
export function warnOfUnclearLists(command: Command, io: Io): void {
  for (const option of command.options) {
    // the names of a table's columns often have spaces
    if (option.parseArg !== list || option.long === '--ignore') continue
    const entries: string[] = command.getOptionValue(option.attributeName()) ?? []
    const entry = entries.find(isUnclearEntry)
    if (entry === undefined) continue
    const text = `${option.long} takes \`${entry}\` as one name. Write a list as a,b`
    io.stderr.write(`${createStyle(io.stderr, io.env).yellow('warning')} ${printable(text)}\n`)
  }
}
