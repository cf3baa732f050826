import { describe, expect, it, onTestFinished } from 'vitest'
import { defineApp } from '../../src/app/entries/node-app.ts'
import { silentLog } from '../../src/base/ports/system-ports.ts'
import { expectAccessible, expectClean, hasBrowser, timeout } from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'
import { withKey } from '../support/encryption.ts'

describe.skipIf(!hasBrowser)("the console of a forwarder, beside an app's formats", { timeout }, () => {
  let site: TestConsole
  useConsole((started) => (site = started))

  it('W11: says that a format fails, that nobody runs it, and that it is missing', async () => {
    const { world, client } = site
    const app = defineApp({
      env: { DATABASE_URL: world.url, ...withKey, MILLRACE_ALLOW_INSECURE_TARGETS: '1' },
      log: silentLog,
    })
    onTestFinished(() => app.close())
    const legacy = (): never => {
      throw new Error('no <b>template</b>')
    }
    const invoices = app.stream('invoices', { formats: { legacy } })
    await app.start()
    const { id } = await client.webhooks.create({
      stream: 'invoices',
      url: world.receiver.url,
      format: 'legacy',
    })
    await invoices.publish({ type: 'paid', data: 1 })
    await expect.poll(async () => (await client.overview()).formats).toHaveLength(1)
    const page = await site.open()
    const notice = (title: string) => page.getByRole('alert').filter({ hasText: title })
    const failing = notice('The format “legacy” fails')
    await failing.getByText('no <b>template</b>').waitFor()
    await expectAccessible(page)
    await failing.getByRole('link', { name: id }).click()
    await page.getByText('Waiting events', { exact: true }).waitFor()
    await failing.getByText("Fix the format's function").waitFor()

    await app.close()
    await world.sql(
      `update millrace.webhooks set due_at = now() - interval '3 minutes', updated_at = 'epoch'`,
    )
    await page.reload()
    await notice('Nobody picks up').getByText('app.start()').waitFor()

    await world.sql('select millrace.retire_jobs(id) from millrace.deployments')
    await page.reload()
    await notice('No live deployment has the format “legacy”').getByText('Deploy an app').waitFor()
    expectClean(page)
    expect(world.receiver.requests).toEqual([])
  })
})
