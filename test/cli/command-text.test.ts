import { execFileSync } from 'node:child_process'
import { expect, it } from 'vitest'
import { commandText } from '../../src/cli/command-text.ts'

it.each([
  'acme',
  'Acme Inc.',
  "o'neill",
  '$HOME `id` "a"',
  'a;b|c&d',
  '*',
  '~',
  '#1',
  '-v',
  'Müller',
  'שלום\u200f1',
  '\u009b2J\u2028',
])('a suggested command passes the value %j on unchanged', (value) => {
  const command = commandText('tenants resume', value)
  expect(command).not.toMatch(/[\u009b\u200f\u2028]/)
  const words = execFileSync('sh', ['-c', command.replace('millrace', `printf '%s\\n'`)], {
    encoding: 'utf8',
  })
  expect(words.split('\n').filter((word) => word !== '--')).toEqual(['tenants', 'resume', value, ''])
})

it('a simple value needs no quotes', () => {
  expect(commandText('tenants resume', 'acme')).toBe('millrace tenants resume acme')
})
