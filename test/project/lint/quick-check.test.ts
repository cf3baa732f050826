import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { changedSince, deliveryFolders, slowTestsFor } from '../../../scripts/suites/quick-check.mjs'
import { runsOf } from '../../suites.mjs'

const runs = runsOf('slow')
const engine = 'src/webhooks/engine/read/progress.ts'
const ofDelivery = (name: string): string => `test/webhooks/delivery/${name}.test.ts`

describe('the tests that check:changed adds to npm test', () => {
  it.each([
    engine,
    'src/webhooks/sending/retry-after.ts',
    'drizzle/functions/webhooks/choose_webhooks.sql',
    'drizzle/functions/events/deleted.sql',
  ])("are delivery's after a change of %s", (path) => {
    const names = ['routing.slow', 'races.slow', 'progress.slow', 'slowdown.ci', 'early-tries.ci']
    expect(slowTestsFor([path], runs)).toEqual(expect.arrayContaining(names.map(ofDelivery)))
  })

  it("include new folders of delivery's tests, but not its quick tests, those of a release, or other servers", () => {
    const file = ofDelivery('new/one.ci')
    const others = [ofDelivery('order'), ofDelivery('model/model.release'), 'test/app/jobs.ci.test.ts']
    const all = [file, ...others].map((name) => ({ file: name, project: 'main' }))
    expect(slowTestsFor([engine], [...all, { file, project: 'postgres-14' }])).toEqual([file])
  })

  it('are only the edited ones after any other change', () => {
    const edited = ['test/app/jobs.ci.test.ts', ofDelivery('model/model.release')]
    const others = [
      'README.md',
      'src/work/steps/get-run.ts',
      'test/app/deleted.ci.test.ts',
      'test/project/platform-builds/netlify.platform.test.ts',
      ofDelivery('order'),
    ]
    expect(slowTestsFor([...edited, ...others], runs)).toEqual(edited)
  })

  it('depend on folders that exist', () => {
    expect(deliveryFolders.filter((folder) => !existsSync(folder))).toEqual([])
  })
})

it("check:changed sees uncommitted work, a branch's commits, and those since a given commit", () => {
  const folder = mkdtempSync(join(tmpdir(), 'millrace-changed-'))
  const start = process.cwd()
  onTestFinished(() => {
    process.chdir(start)
    vi.unstubAllEnvs()
    rmSync(folder, { recursive: true })
  })
  // in a hook of git, these name the project's own repository
  for (const name of Object.keys(process.env)) if (name.startsWith('GIT_')) vi.stubEnv(name, undefined)
  vi.stubEnv('GIT_CONFIG_GLOBAL', join(folder, 'none'))
  process.chdir(folder)
  const git = (...args: string[]): Buffer =>
    execFileSync('git', ['-c', 'user.name=Test', '-c', 'user.email=test@example.com', ...args])
  git('init', '-qb', 'main')
  for (const name of ['first', 'second']) {
    writeFileSync(name, name)
    git('add', name)
    git('commit', '-qm', name)
  }
  expect(changedSince()).toEqual([])
  expect(changedSince('HEAD~1')).toEqual(['second'])
  git('switch', '-qc', 'branch')
  git('mv', 'first', 'moved')
  git('commit', '-qm', 'move')
  writeFileSync('second', 'edited')
  writeFileSync('new', '')
  expect(changedSince()).toEqual(['first', 'moved', 'second', 'new'])
})
