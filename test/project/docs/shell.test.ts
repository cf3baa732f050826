import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Command } from 'commander'
import { describe, expect, it } from 'vitest'
import type { Io } from '../../../src/cli/io.ts'
import { createProgram } from '../../../src/cli/program.ts'
import { knownSettings } from '../../../src/admin/settings/unknown-settings.ts'
import { blocksOf, pagesWithCode, root } from './support/code-blocks.ts'
import { callsIn } from './support/shell-calls.ts'

/** Parses a call as the command line does, and does nothing. @throws for what it would refuse */
function parse(program: Command, call: string[]): void {
  let command = program
  let rest = call
  for (;;) {
    const next = command.commands.find((one) => [one.name(), ...one.aliases()].includes(rest[0] ?? ''))
    if (next === undefined) break
    command = next
    rest = rest.slice(1)
  }
  const { operands, unknown } = command.parseOptions(rest)
  const least = command.registeredArguments.filter(({ required }) => required).length
  const most = command.registeredArguments.at(-1)?.variadic ? Infinity : command.registeredArguments.length
  expect({ call, unknown, operands: operands.length >= least && operands.length <= most }).toEqual({
    call,
    unknown: [],
    operands: true,
  })
}

describe('the documentation', () => {
  it('calls the command line as it is', () => {
    const output = { write() {}, isTTY: false, columns: 80 }
    const io = { stdout: output, stderr: output, env: {} } as unknown as Io
    const blocks = pagesWithCode().flatMap(blocksOf)
    const shell = blocks.filter(({ language }) => language === 'sh')
    const calls = callsIn(shell, 'npx').filter(([name]) => name === 'millrace')
    expect(calls.length).toBeGreaterThan(20)
    // a program remembers the options that it has parsed
    for (const [, ...call] of calls) parse(createProgram({ io, exitCode: 0 }), call)
  })

  it('names every setting, and none that there is not', () => {
    const text = pagesWithCode()
      .map((page) => readFileSync(join(root, page), 'utf8'))
      .join('\n')
    const named = new Set(text.match(/\bMILLRACE_[A-Z_]+[A-Z]\b/g))
    expect([...named].filter((name) => !knownSettings.includes(name))).toEqual([])
    const listed = readFileSync(join(root, 'docs/reference/settings.md'), 'utf8')
    expect(knownSettings.filter((name) => !listed.includes(`\`${name}\``))).toEqual([])
  })
})
