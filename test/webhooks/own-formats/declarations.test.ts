import { expect, it } from 'vitest'
import type { DeploymentOptions } from '../../../src/work/jobs/deployment.ts'
import { createDeployment } from '../../../src/work/jobs/deployment.ts'
import {
  listDeployments,
  restoreDeployment,
  retireDeployment,
} from '../../../src/work/jobs/stored-deployments.ts'
import { createSystemPorts, silentLog } from '../../../src/base/ports/system-ports.ts'
import { runRetention } from '../../../src/events/streams/retention.ts'
import { readStoredFormats } from '../../../src/webhooks/registry/stored-formats.ts'
import type { DrivenPlatform } from '../../runtime/edge/support/driven-platform.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { deploy } from '../../work/jobs/support/code.ts'
import { publishQuietly, webhookIn } from './support/deploys.ts'

const start = usePlatform()
const ports = createSystemPorts(silentLog)

/** Loads code with these formats of `orders`, which then stores its declarations. */
async function load(
  { quietStore: { db } }: DrivenPlatform,
  names: string[],
  more: Partial<DeploymentOptions> = {},
): Promise<string> {
  const formats = names.map((name) => ({ name, chat: name === 'slack' ? name : undefined }) as const)
  const deployment = await createDeployment({
    jobs: [],
    streams: [{ name: 'orders', formats }],
    ports,
    env: {},
    ...more,
  })
  await deployment.sync(db)
  return deployment.hash
}

async function live({ quietStore: { db } }: DrivenPlatform): Promise<string[]> {
  return (await readStoredFormats(db, 'orders')).filter(({ isLive }) => isLive).map(({ name }) => name)
}

it.each(['shop', undefined])(
  'J1: the newest formats of the app %s apply, until it is rolled back or retired',
  async (name) => {
    const platform = await start()
    const { db } = platform.quietStore
    await load(platform, ['both', 'slack'], { name, ...deploy('1') })
    await load(platform, ['added', 'both'], { name, ...deploy('2') })
    await load(platform, ['both', 'slack'], { name, ...deploy('1') })
    expect(await readStoredFormats(db, 'orders')).toMatchObject([
      { name: 'added', chat: null, isLive: true },
      { name: 'both', chat: null, isLive: true },
      { name: 'slack', chat: 'slack', isLive: false },
    ])
    const older = (await listDeployments(db, 2))[1]!
    await restoreDeployment(db, older.id)
    expect(await live(platform)).toEqual(['both', 'slack'])
    await retireDeployment(db, older.id)
    expect(await live(platform)).toEqual([])
  },
)

it.each<[string, string[], Partial<DeploymentOptions>]>([
  ['a version that may not be live', ['draft'], { ...deploy('2'), standing: () => 'unproven' }],
  ['a function of the same deploy that has loaded less', ['a'], deploy('1')],
  ['a script without a deployment id', ['a', 'draft'], { isPassive: () => true }],
])('J5: %s changes no format', async (_, names, options) => {
  const platform = await start()
  await load(platform, ['a', 'b'], deploy('1'))
  await load(platform, names, options)
  expect(await live(platform)).toEqual(['a', 'b'])
})

it('J1: a format stays while one of two apps has it, and an app without a name gets its own back', async () => {
  const platform = await start()
  await load(platform, ['a'], { name: 'shop' })
  await load(platform, ['a'], { name: 'billing' })
  await load(platform, [], { name: 'billing' })
  const hash = await load(platform, ['b'])
  await load(platform, [], { jobs: [{ name: 'of-another-service', handler() {} }] })
  expect(await live(platform)).toEqual(['a'])
  await platform.sql('select millrace.note_deployment($1)', [hash])
  expect(await live(platform)).toEqual(['a', 'b'])
})

it('W11: retention keeps the events that wait for a missing format, and for a day after it is back', async () => {
  const platform = await start()
  const { db, webhooks } = platform.quietStore
  const left = async (): Promise<number[]> => {
    await runRetention(db, { clock: platform.time.clock })
    return (
      await platform.sql<{ data: number }>(
        `select data from millrace.events where stream_id = (select id from millrace.streams where name = 'orders') order by "offset"`,
      )
    ).map(({ data }) => data)
  }
  await load(platform, ['legacy'], { name: 'shop' })
  await platform.sql(
    `update millrace.streams set retain_count = 1, drops_unread = true where name = 'orders'`,
  )
  await webhookIn(platform, 'legacy', 'acme', 'acme')
  await webhookIn(platform, 'legacy', 'idle', 'idle')
  await webhooks.pause(await webhookIn(platform, 'legacy', 'paused'))
  await load(platform, [], { name: 'shop' })
  for (const [data, tenant] of ['zeta', 'acme', 'zeta', 'zeta'].entries())
    await publishQuietly(platform, data, tenant)
  expect(await left()).toEqual([1, 3])
  await load(platform, ['legacy', 'new'], { name: 'shop' })
  await platform.advance(23 * 3_600_000)
  expect(await left()).toEqual([1, 3])
  await platform.advance(2 * 3_600_000)
  expect(await left()).toEqual([3])
})
