import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, describe, expect, it } from 'vitest'
import { createAppDatabase } from '../package/support/app-database.ts'
import { runProgram, startProgram } from '../package/support/programs.ts'
import { apiOf, expectShopToWork, reported, serve, setUpShop } from '../package/support/shop.ts'
import { databaseRoutes } from '../../support/database-routes.ts'
import { freePort } from '../../support/free-port.ts'
import { appSettings, doMainJob, mainJobDone } from '../../support/main-job.ts'
import { freshProject } from './support/fresh-project.ts'

describe('after `millrace init`', () => {
  const nextFile = 'src/lib/millrace.ts'

  it('W1, Q2: Next.js with postgres.js has webhooks, jobs, a cron, the console and the portal', async () => {
    const shop = await setUpShop(await freshProject('server-next'), '.env.local', nextFile)
    const routes = ['[[...path]]', 'wakes'].map((name) => `src/app/millrace/${name}/route.ts`)
    expect(shop.said).toContain('Found Next.js, postgres.js, npm.')
    expect(shop.created).toEqual([
      '.gitignore',
      'AGENTS.md',
      ...routes,
      'src/instrumentation.ts',
      nextFile,
      'vercel.json',
    ])
    expect(shop.lines).toBe(14)
    await runProgram(shop.cwd, ['npm', 'run', 'build'], { DATABASE_URL: '' })
    await expectShopToWork(shop, await serve(shop, ['npm', 'start']))
  })

  it('`next dev` runs an edited job and a new one, and keeps no old workers', async () => {
    const shop = await setUpShop(await freshProject('server-next'), '.env.local', nextFile)
    await runProgram(shop.cwd, ['npx', 'millrace', 'migrate'])
    const api = apiOf(shop, await serve(shop, ['npm', 'run', 'dev', '--', '-H', '127.0.0.1']))
    // Next.js loads an edit with the next request
    const reports = () => api.health().then(() => reported(shop, 'report'))
    const slowly = { interval: 500, timeout: 300_000 }
    await expect.poll(reports, slowly).toContain('first edition')
    const path = join(shop.cwd, nextFile)
    const added =
      "app.job('added', { on: done.on('report') }, () => done.publish({ type: 'added', data: 1 }))"
    writeFileSync(path, readFileSync(path, 'utf8').replace('first edition', 'second edition') + added)
    await expect.poll(reports, slowly).toContain('second edition')
    await expect.poll(() => reported(shop, 'added'), slowly).toContain(1)

    // an old worker would take some of these runs
    const before = await reports()
    for (let sent = 0; sent < 20; sent++) await api.queue('report').send({ data: null })
    await expect.poll(async () => (await reports()).length, slowly).toBeGreaterThan(before.length + 20)
    expect((await reports()).filter(isOld)).toEqual(before.filter(isOld))
  })
})

describe('Next.js with the library and `millrace/edge`', () => {
  let cwd: string
  let printed: string
  beforeAll(async () => {
    cwd = await freshProject('server-next-library')
    printed = await runProgram(cwd, ['npx', 'next', 'build'])
  })

  it('is built and checked without DATABASE_URL', () => {
    expect(printed).toContain('/orders')
    expect(printed).toContain('/api/signup')
  })

  it.each(databaseRoutes)(
    'W1, Q2: delivers a webhook and a job under `next start`, %s',
    async (_name, route) => {
      const env = {
        ...appSettings,
        ...(await route(await createAppDatabase())),
        PORT: String(await freePort()),
      }
      await startProgram(cwd, ['npx', 'next', 'start', '-H', '127.0.0.1'], env, 'Ready')
      expect(await doMainJob(`http://127.0.0.1:${env.PORT}`, '/api/signup')).toMatchObject(mainJobDone)
    },
  )
})

function isOld(report: unknown): boolean {
  return report === 'first edition'
}
