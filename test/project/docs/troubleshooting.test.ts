import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { blocksOf, root } from './support/code-blocks.ts'

it('the troubleshooting pages quote messages that the code has', () => {
  const source = readdirSync(join(root, 'src'), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => readFileSync(join(root, 'src', name), 'utf8'))
    .join('\n')
  // `…` stands for a name
  const quoted = ['docs/operate/troubleshooting.md', 'docs/jobs/troubleshooting.md']
    .flatMap(blocksOf)
    .filter(({ language }) => language === 'text')
    .flatMap(({ code }) => code.split(/…\.?|\n/))
    .map((part) => part.trim())
  expect(quoted.length).toBeGreaterThan(20)
  expect(quoted.filter((part) => !source.includes(part))).toEqual([])
})
