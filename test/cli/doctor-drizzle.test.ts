import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { oldDrizzle } from '../../src/cli/doctor/drizzle-findings.ts'

/** Returns a file of Millrace in a project with this Drizzle, which doesn't export its package.json. */
function installedBeside(version: string | undefined): string {
  const project = mkdtempSync(join(tmpdir(), 'millrace-drizzle-'))
  onTestFinished(() => rmSync(project, { recursive: true }))
  const folder = join(project, 'node_modules/drizzle-orm')
  mkdirSync(folder, { recursive: true })
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ version, exports: './index.cjs' }))
  writeFileSync(join(folder, 'index.cjs'), '')
  return join(project, 'node_modules/millrace/dist/main.js')
}

it.for(['0.44.0', '0.44.7', '0.45.1'])('doctor notes the vulnerability of Drizzle %s', (version) => {
  expect(oldDrizzle(installedBeside(version))).toEqual([
    {
      level: 'note',
      topic: 'drizzle',
      text: expect.stringMatching(`^drizzle-orm ${version} .*CVE-2026-39356.*update to 0.45.2`),
    },
  ])
})

it.for(['0.45.2', '0.45.10', '0.46.0', '1.0.0-rc.6', undefined])(
  'doctor says nothing about Drizzle %s',
  (version) => {
    expect(oldDrizzle(installedBeside(version))).toEqual([])
  },
)

it('doctor says nothing about a Drizzle that it cannot load', () => {
  const importer = installedBeside('0.44.7')
  rmSync(join(importer, '../../../drizzle-orm/index.cjs'))
  expect(oldDrizzle(importer)).toEqual([])
})
