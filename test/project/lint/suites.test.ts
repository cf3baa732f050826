import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { expect, it } from 'vitest'
import { nameOf } from '../../../scripts/suites/costs.mjs'
import { testParts } from '../../../scripts/suites/gate.mjs'
import { allRuns, firstSuiteOf, listed, runsOf } from '../../suites.mjs'
import { reportCosts } from '../../support/cost-reporter.ts'

const sources = readdirSync('test', { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.ts') && !name.startsWith('support/fixtures'))
  .map((name) => `test/${name}`)

it('test/suites.mjs only lists files that exist', () => {
  expect(listed.filter((file) => !existsSync(file))).toEqual([])
})

it('the gate or the hunt runs every test file in each of its projects, and in its full form', () => {
  const inParts = Object.values(testParts)
    .flatMap(({ mode, files }) => runsOf(mode).filter(({ file }) => files.includes(file)))
    .concat(runsOf('quick'), runsOf('hunt'))
  expect(new Set(inParts.map(nameOf))).toEqual(new Set(allRuns().map(nameOf)))
  const inFull = new Set([
    ...testParts.full.files,
    ...testParts.platforms.files,
    ...runsOf('hunt').map(({ file }) => file),
  ])
  const withExtent = inParts.filter(({ file }) => /^import \{ extent/m.test(readFileSync(file, 'utf8')))
  expect(withExtent.filter(({ file }) => !inFull.has(file))).toEqual([])
  expect(new Set(inParts.map(({ file }) => file))).toEqual(
    new Set(sources.filter((file) => file.endsWith('.test.ts'))),
  )
})

it('CI has a test of every folder, except that of the platforms', () => {
  const folderOf = ({ file }) => dirname(file).split('/').slice(1, 3).join('/')
  const inCi = new Set(
    allRuns()
      .filter((run) => firstSuiteOf(run) !== 'release')
      .map(folderOf),
  )
  expect([...new Set(allRuns().map(folderOf))].filter((folder) => !inCi.has(folder))).toEqual([
    'project/platform-builds',
  ])
})

it('no test skips itself because of a variable or its extent', () => {
  const decides =
    /(runIf|skipIf|skip)\([^)]*(process\.env|extent\()|inject\('extent'\)|process\.env\.\w+ [!=]== '1'/
  expect(sources.filter((file) => decides.test(readFileSync(file, 'utf8'))).toSorted()).toEqual([
    // where its pictures go
    'test/console/pictures.release.test.ts',
    'test/support/cost-reporter.ts',
    'test/support/extent.ts',
    // a missing program fails the run
    'test/support/installed.ts',
    // which versions are installed
    'test/support/newest.ts',
  ])
})

it('the report of a run names the files above the allowance', () => {
  const costs = [
    { run: { file: 'test/app/cheap.test.ts', project: 'main' }, seconds: 1 },
    { run: { file: 'test/app/costly.test.ts', project: 'postgres-14' }, seconds: 4 },
  ]
  expect(reportCosts(costs, 3).split('\n')).toEqual([
    'The files took 5 CPU seconds. The costliest:',
    '     4.0 app/costly on postgres-14',
    '     1.0 app/cheap',
    expect.stringContaining('allowance of 3'),
    '     4.0 app/costly on postgres-14',
    '',
  ])
  expect(reportCosts(costs, 4)).not.toContain('allowance')
})
