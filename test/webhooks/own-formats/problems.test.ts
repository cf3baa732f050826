import { expect, it, vi } from 'vitest'
import type { App } from '../../../src/app/entries/node-app.ts'
import { formats, stalls } from '../../../src/admin/findings/state-findings.ts'
import { readOverview } from '../../../src/server/http/handlers/read-overview.ts'
import { createMillrace } from '../../../src/millrace.ts'
import { createMetrics } from '../../../src/runtime/node/metrics.ts'
import type { Sender } from '../../../src/webhooks/sending/sender.ts'
import type { Declare } from '../../runtime/edge/support/driven-app.ts'
import { publicUrl, type DrivenPlatform } from '../../runtime/edge/support/driven-platform.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { publishQuietly, withFormats } from './support/deploys.ts'

const start = usePlatform()

/** What the overview, the metrics and `doctor` say. */
async function reports({ quietStore: { db }, time }: DrivenPlatform) {
  const metrics = await createMetrics({
    db,
    mode: () => 'listening',
    clock: time.clock,
    sending: () => 0,
  }).text()
  const findings = [...(await formats(db)), ...(await stalls(db))]
  return {
    overview: (await readOverview(db)).formats,
    metrics: metrics.match(/^millrace_format_problems.* [1-9]/gm) ?? [],
    doctor: findings.filter(({ level }) => level === 'fail').map(({ text }) => text),
  }
}

function broken(app: App): void {
  const legacy = (): never => {
    throw new Error('no template')
  }
  app.stream('orders', { formats: { legacy } })
}

it('W11: reports a format that nobody runs, that is missing, and that fails, until it works', async () => {
  let declare: Declare = withFormats('legacy')
  const env = { MILLRACE_PUBLIC_URL: publicUrl }
  const platform = await start({ app: (app) => declare(app), env })
  const sender = { send: vi.fn<Sender['send']>(), async close() {} }
  const { webhooks } = createMillrace({ db: platform.quietStore.db, webhooks: { sender } })
  const fine = { overview: [], metrics: [], doctor: [] }
  const subject = { stream: 'orders', format: 'legacy' }
  await platform.cron()
  const { id } = await platform.webhook('acme', { format: 'legacy', tenant: 'acme' })
  await platform.webhook('idle', { format: 'legacy', tenant: 'idle' })
  await publishQuietly(platform, 1, 'acme')
  expect(await reports(platform)).toEqual(fine)
  for (const ask of [webhooks.test, webhooks.challenge])
    await expect(ask(id)).rejects.toMatchObject({
      code: 'CONFLICT',
      message: expect.stringContaining(publicUrl),
    })

  await platform.advance(130_000)
  expect(await reports(platform)).toMatchObject({
    overview: [{ ...subject, problem: 'stalled', webhooks: 1, webhookId: id, error: null }],
    metrics: ['millrace_format_problems{problem="stalled"} 1'],
    doctor: [expect.stringMatching(`webhook ${id} of acme .* Only the app that has a webhook's format`)],
  })

  declare = withFormats()
  await platform.cron()
  expect(await reports(platform)).toMatchObject({
    overview: [{ ...subject, problem: 'missing', webhooks: 2 }],
    metrics: ['millrace_format_problems{problem="missing"} 2'],
    doctor: [
      expect.stringMatching(
        'the format "legacy" of the stream orders is missing for 2 webhooks.* Deploy an app',
      ),
      expect.stringMatching(`webhook ${id} of acme .* No current deployment declares`),
    ],
  })
  await expect(webhooks.test(id)).rejects.toThrow('no current deployment declares the format "legacy"')

  declare = (app) => [broken(app), app.stream('second-deploy')]
  await platform.cron()
  expect(await reports(platform)).toMatchObject({
    overview: [
      { ...subject, problem: 'failing', webhookId: id, error: expect.stringContaining('no template') },
    ],
    metrics: ['millrace_format_problems{problem="failing"} 1'],
    doctor: [expect.stringMatching(`fails for ${id}: .*no template.* Fix the format's function`)],
  })
  expect([platform.endpoints.arrivals, sender.send.mock.calls]).toEqual([[], []])

  declare = (app) => [withFormats('legacy')(app), app.stream('second-deploy')]
  await platform.advance(10_000)
  await platform.cron()
  expect([await reports(platform), platform.endpoints.arrivals.length]).toEqual([fine, 1])
})
