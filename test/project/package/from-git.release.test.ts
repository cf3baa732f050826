import { chmodSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import manifest from '../../../package.json' with { type: 'json' }
import { receiveFirstWebhook } from './support/first-webhook.ts'
import { cloneCheckout, pnpmAdd, runProgram } from './support/programs.ts'

// each of them installs all tools, and builds
const timeout = 1_200_000
const schemaFile = 'docs/public/schema.sql'

describe('the repository delivers a first webhook', { timeout }, () => {
  let home: string
  let clone: string
  beforeAll(async () => {
    home = mkdtempSync(join(tmpdir(), 'millrace-git-'))
    // as root, Postgres runs as another user
    chmodSync(home, 0o755)
    clone = join(home, 'millrace')
    await cloneCheckout(clone)
  })
  afterAll(() => rmSync(home, { recursive: true, force: true }), timeout)

  it('in a clone, after `npm install` alone', async () => {
    await runProgram(clone, ['npm', 'install'])
    expect(existsSync(join(clone, manifest.bin.millrace))).toBe(true)
    expect(existsSync(join(clone, schemaFile))).toBe(true)
    expect(await receiveFirstWebhook(clone)).not.toContain('Building')
  })

  it.each<[string, (gitUrl: string) => string[]]>([
    ['npm', (url) => ['npm', 'install', '--allow-git=all', url]],
    ['pnpm', (url) => [...pnpmAdd, `--allow-build=millrace@${url}`, url]],
  ])('installed by %s from git', async (name, command) => {
    const cwd = join(home, name)
    mkdirSync(cwd)
    writeFileSync(join(cwd, 'package.json'), '{ "private": true }')
    await runProgram(cwd, command(`git+file://${clone}`))
    expect(existsSync(join(cwd, 'node_modules/millrace', schemaFile))).toBe(true)
    expect(await receiveFirstWebhook(cwd)).toContain('embedded Postgres')
  })
})
