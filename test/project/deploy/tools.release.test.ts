// What systemd and Docker Compose make of the files in deploy/, and of the manual's settings. Neither starts anything.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'dotenv'
import { describe, expect, it } from 'vitest'
import { warnOfMistakenSettings } from '../../../src/admin/settings/unknown-settings.ts'
import { folderWith } from '../../support/folder-with.ts'
import { isInstalled } from '../../support/installed.ts'
import { root, runProgram } from '../package/support/programs.ts'
import { servicesOf } from './support/compose.ts'
import { productionEnv } from './support/sample.ts'

const sample = productionEnv('postgres://app:a%23b@db.invalid/app?sslmode=require&channel_binding=require')

describe.runIf(isInstalled('systemd-analyze'))('systemd', () => {
  const unit = 'deploy/millrace-forwarder.service'

  /** This generator has the parser of `EnvironmentFile`, and runs without a service manager. */
  async function read(text: string) {
    const folder = folderWith({ 'environment.d/production.conf': text })
    const generator = '/usr/lib/systemd/user-environment-generators/30-systemd-environment-d-generator'
    return parse(await runProgram(folder, [generator], { XDG_CONFIG_HOME: folder }))
  }

  it('accepts the unit, and rates its exposure at 2 of 10 or less', async () => {
    expect(await runProgram(root, ['systemd-analyze', 'verify', unit])).toBe('')
    const rating = await runProgram(root, ['systemd-analyze', 'security', '--offline=true', unit])
    expect(Number(/exposure level.*: ([\d.]+)/.exec(rating)![1])).toBeLessThanOrEqual(2)
  })

  it("reads the manual's settings like dotenv, which Wrangler uses", async () => {
    expect(await read(sample)).toMatchObject(parse(sample))
  })

  it.each(['key # a note', 'key #note', "'key' # a note"])(
    'keeps the comment in %j, and Millrace warns',
    async (value) => {
      const warnings: string[] = []
      const env = await read(`MILLRACE_ENCRYPTION_KEY=${value}\n`)
      warnOfMistakenSettings(env, { warn: (_, message) => warnings.push(message) })
      expect(warnings).toEqual([expect.stringContaining('MILLRACE_ENCRYPTION_KEY has a comment')])
    },
  )
})

describe.runIf(isInstalled('micromamba'))('Docker Compose', () => {
  function read(file: string, settings: string) {
    return servicesOf(folderWith({ '.env': settings, [file]: readFileSync(join(root, 'deploy', file)) }), [
      file,
    ])
  }

  it("gives a forwarder the manual's settings", async () => {
    expect((await read('compose.yaml', sample)).forwarder!.environment).toMatchObject(parse(sample))
  })

  it('uses only its own Postgres for the whole service, and keeps that forwarder awake', async () => {
    const { migrate, api, forwarder } = await read(
      'compose.all.yaml',
      `${sample}MILLRACE_SLEEP=1\nPOSTGRES_PASSWORD=abc`,
    )
    const own = 'postgres://millrace:abc@postgres:5432/millrace'
    const settings = { ...parse(sample), DATABASE_URL: own, DATABASE_URL_UNPOOLED: own, MILLRACE_SLEEP: '0' }
    for (const service of [migrate, api, forwarder]) expect(service!.environment).toMatchObject(settings)
    await expect(read('compose.all.yaml', sample)).rejects.toThrow('POSTGRES_PASSWORD')
  })
})
