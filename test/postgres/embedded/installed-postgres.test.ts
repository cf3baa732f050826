import { chmodSync, mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { findInstalledPostgres } from '../../../src/postgres/embedded/installed-postgres.ts'
import { obtainPostgres } from '../../../src/postgres/embedded/obtain-postgres.ts'
import { postgresIdentity } from '../../../src/postgres/embedded/postgres-user.ts'

const root = realpathSync(mkdtempSync(join(tmpdir(), 'millrace-installed-')))
chmodSync(root, 0o755)
afterAll(() => rmSync(root, { recursive: true, force: true }))

/** A folder with a `postgres` that only knows its version. */
function install(name: string, version: string): string {
  const folder = join(root, name)
  mkdirSync(folder)
  writeFileSync(join(folder, 'postgres'), `#!/bin/sh\necho "postgres (PostgreSQL) ${version}"\n`)
  chmodSync(join(folder, 'postgres'), 0o755)
  return folder
}

describe.skipIf(process.platform === 'win32')('an installed Postgres', () => {
  const older = install('older', '15.18 (Debian 15.18-0+deb12u1)')
  const same = install('same', '18.6')

  it('is used if its major version is the one that Millrace is tested with', async () => {
    expect(await findInstalledPostgres('18', {}, [join(root, 'missing'), older, same])).toBe(same)
    expect(await findInstalledPostgres('18', {}, [older])).toBeUndefined()
  })

  it('is chosen by the major version that has made the data', async () => {
    onTestFinished(() => void vi.unstubAllEnvs())
    const newer = install('newer', '19.1')
    vi.stubEnv('PATH', `${newer}:${same}`)
    const source = { dataDir: root, clusterDir: root, identity: {} }
    expect(await obtainPostgres(source)).toBe(same)
    writeFileSync(join(root, 'PG_VERSION'), '19\n')
    expect(await obtainPostgres(source)).toBe(newer)
  })

  it('is found through a link, with the programs next to it', async () => {
    const links = join(root, 'links')
    mkdirSync(links)
    symlinkSync(join(same, 'postgres'), join(links, 'postgres'))
    expect(await findInstalledPostgres('18', {}, [links])).toBe(same)
  })

  it.runIf(process.getuid?.() === 0)('is not used if the Postgres user cannot run it', async () => {
    const closed = install('closed', '18.6')
    chmodSync(closed, 0o700)
    const identity = await postgresIdentity()
    expect(await findInstalledPostgres('18', {}, [closed])).toBe(closed)
    expect(await findInstalledPostgres('18', identity, [closed, same])).toBe(same)
  })
})
