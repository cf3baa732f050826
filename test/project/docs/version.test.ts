import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { version as reported } from '../../../src/base/api/version.ts'
import { run } from '../../cli/support/run.ts'
import { pagesWithCode, root } from './support/code-blocks.ts'

const read = (file: string): string => readFileSync(join(root, file), 'utf8')
const { version } = JSON.parse(read('package.json')) as { version: string }

describe('the version in package.json', () => {
  it('is what the command prints', async () => {
    expect((await run(['--version'])).out).toBe(`${version}\n`)
  })

  it('is what an app reports', () => {
    expect(reported).toBe(version)
  })

  it('is in the name of every package file that a page installs', () => {
    const files = pagesWithCode().flatMap((page) => read(page).match(/millrace-[\d.]+tgz/g) ?? [])
    expect(files.filter((file) => file !== `millrace-${version}.tgz`)).toEqual([])
  })

  it('leads the changelog', () => {
    expect(/^## (\d\S+)/m.exec(read('CHANGELOG.md'))?.[1]).toBe(version)
  })
})

it('the changelog has at most 1,600 words, as `wc -w` counts them', () => {
  expect(read('CHANGELOG.md').trim().split(/\s+/).length).toBeLessThanOrEqual(1600)
})
