import { describe, expect, it, onTestFinished } from 'vitest'
import { defineApp, giveUp } from '../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../src/app/lifecycle/runtime.ts'
import { silentLog } from '../../src/base/ports/system-ports.ts'
import { button, expectClean, hasBrowser, timeout } from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'

let site: TestConsole

describe.skipIf(!hasBrowser)('the children of a run in the console', { timeout }, () => {
  useConsole((started) => void (site = started))

  it('R17: cancels those that a failed run has left', async () => {
    const app = defineApp({ log: silentLog })
    runtimeOf(app).setHost(() => ({ env: { DATABASE_URL: site.world.url, MILLRACE_ROOT_KEY: site.rootKey } }))
    const mail = app.job('mail', {}, ({ step }) => step.waitFor('go'))
    const campaign = app.job('campaign', {}, ({ step }) =>
      Promise.all([
        step.callMany('mails', mail, [1, 2, 3], { concurrency: 2, allSettled: true }),
        step.waitFor('check').then(() => Promise.reject(giveUp('wrong list'))),
      ]),
    )
    onTestFinished(() => app.close())
    await app.start()
    const { id } = await campaign.send()
    await expect.poll(() => campaign.get(id)).toMatchObject({ state: 'waiting' })
    await campaign.signal(id, 'check')
    await expect.poll(() => campaign.get(id)).toMatchObject({ state: 'failed' })
    const page = await site.open(`/jobs/campaign/runs/${id}`)
    await button(page, 'Cancel children').click()
    await button(page, 'End them').click()
    await page.getByText('2 cancelled').waitFor()
    expect((await campaign.get(id))!.children).toMatchObject({ started: 2, cancelled: 2 })
    expectClean(page)
  })
})
