import { afterAll, describe, expect, it } from 'vitest'
import { startOrderJobs, type OrderJobs } from '../server/http/support/order-jobs.ts'
import { addRuns } from '../work/jobs/support/many-runs.ts'
import { button, expectAccessible, expectClean, hasBrowser, timeout } from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'

let site: TestConsole
let jobs: OrderJobs

describe.skipIf(!hasBrowser)('jobs in the console', { timeout }, () => {
  useConsole(async (started) => {
    site = started
    jobs = await startOrderJobs(site.world.url, site.rootKey)
  })
  afterAll(() => jobs.close())

  it('leads from the overview to the step that failed, and retries from there', async () => {
    const id = await jobs.failed({ dedupeKey: 'o-1' })
    const page = await site.open('/')
    await page.getByRole('link', { name: 'Job order' }).click()
    expect(await page.getByLabel('Runs by state').locator('[aria-current]').textContent()).toBe('Failed 1')
    await page.getByRole('link', { name: 'o-1' }).click()
    const steps = page.getByRole('region', { name: 'Steps' })
    expect(await steps.innerText()).toMatch(
      /quote[^]*bill[^]*approval[^]*ship[^]*2 attempts[^]*the carrier is down/,
    )
    await page.getByRole('region', { name: 'Failed attempts' }).getByText('2 equal attempts').waitFor()
    await steps.getByText('quote').click()
    await steps.getByText('Small print.').waitFor()
    await steps.getByText('bill').click()
    await steps.getByRole('link', { name: 'of invoice' }).click()
    await page.getByRole('link', { name: `order ${id}` }).click()
    jobs.broken.delete(id)
    await button(page, 'Retry from the failed step').click()
    await page.getByRole('region', { name: 'Result' }).getByText('true').waitFor()
    expectClean(page)
  })

  it('R16: shows the last error of a run that was failing at its deadline, and retries it', async () => {
    const id = await jobs.waiting({ backoff: { baseMs: 3_600_000, maxMs: 3_600_000 } })
    jobs.broken.add(id)
    await jobs.order.signal(id, 'approval', true)
    await expect.poll(async () => (await jobs.order.get(id))?.error).toContain('the carrier is down')
    await site.world.sql(
      `update millrace.messages set finish_by = now() where id = ${id}; select millrace.cancel_overdue()`,
    )
    const page = await site.open(`/jobs/order/runs/${id}`)
    await page.getByText('(finishWithinMs); last error: step "ship": the carrier is down').waitFor()
    jobs.broken.delete(id)
    await button(page, 'Retry').click()
    await page.getByRole('region', { name: 'Result' }).getByText('true').waitFor()
    expectClean(page)
  })

  it('finds runs by tenant and id, approves one and cancels another', async () => {
    const approved = await jobs.waiting({ tenant: 'acme', key: 'o-2' })
    const cancelled = await jobs.waiting({ key: 'o-3' })
    const page = await site.open('/jobs/order')
    await page.getByRole('link', { name: 'o-3' }).waitFor()
    await page.getByLabel('Tenant').fill('acme')
    await button(page, 'Find').click()
    await page.getByRole('link', { name: 'o-3' }).waitFor({ state: 'detached' })
    await page.getByRole('link', { name: 'o-2' }).click()
    await button(page, 'Send a signal').click()
    await page.getByLabel('Value').fill('{"by":')
    await button(page, 'Send').click()
    await page.getByText(/^Is not valid JSON/).waitFor()
    await expectAccessible(page)
    await page.getByLabel('Value').fill('{"by": "ada"}')
    await button(page, 'Send').click()
    await expect.poll(() => jobs.order.get(approved)).toMatchObject({ result: { by: 'ada' } })
    await page.getByRole('link', { name: 'order', exact: true }).click()
    await page.getByLabel('Run id').fill(String(cancelled))
    await button(page, 'Find').click()
    await button(page, 'Cancel run').click()
    await button(page, 'End the run').click()
    await page.getByText('Stopped').waitFor()
    await jobs.reaches(cancelled, 'cancelled')
    expectClean(page)
  })

  it('finds runs by a text in their input, and opens the only one at once', async () => {
    const ids = [await jobs.waiting(), await jobs.waiting()]
    await site.world.sql(
      `update millrace.messages set data = json_build_object('file', 'Doc-' || id) where id in (${ids})`,
    )
    const page = await site.open('/')
    async function search(text: string): Promise<void> {
      await page.getByRole('searchbox', { name: 'Search' }).fill(text)
      await page.keyboard.press('Enter')
    }
    await search('doc-')
    for (const id of ids)
      await page
        .getByRole('row')
        .filter({ hasText: `Doc-${id}` })
        .waitFor()
    await expectAccessible(page)
    await search(`doc-${ids[0]}`)
    await page.waitForURL(`**/jobs/order/runs/${ids[0]}`)
    await page.getByRole('link', { name: 'order', exact: true }).click()
    await page.getByText(`Doc-${ids[0]}`).waitFor()
    await page.getByLabel('Text in the input').fill(`doc-${ids[1]}`)
    await button(page, 'Find').click()
    await page.getByText(`Doc-${ids[0]}`).waitFor({ state: 'detached' })
    await page.getByText(`Doc-${ids[1]}`).waitFor()
    expectClean(page)
  })

  it('finds a failed run behind thousands of others at once', async () => {
    const id = await jobs.failed({})
    await site.world.sql(
      `update millrace.runs set data = '"last-night"' where id = ${id}; ${addRuns(1e9, 2_000)}`,
    )
    const page = await site.open('/search?q=last-night')
    await page.getByRole('link', { name: `Run ${id}` }).waitFor()
    await page.getByRole('row').filter({ hasText: 'last-night' }).waitFor()
    expectClean(page)
  })

  it("starts a run only after a confirmation, because this server doesn't have the job's schema", async () => {
    const page = await site.open('/jobs/invoice')
    await button(page, 'Start a run').click()
    await page.getByText('This console can’t check the input').waitFor()
    await page.getByLabel('Start it unchecked').check()
    await button(page, 'Start').click()
    await page.getByRole('region', { name: 'Result' }).getByText('INV-1').waitFor()
    expectClean(page)
  })

  it("R14: cancels a tenant's runs, but none without a key or a tenant", async () => {
    const [leaving, staying] = [await jobs.waiting({ tenant: 'leaving' }), await jobs.waiting()]
    const page = await site.open('/jobs/order')
    await button(page, 'Cancel runs').click()
    await button(page, 'Count the runs').click()
    const dialog = page.getByRole('dialog')
    await dialog.getByText('Enter a key, a tenant, or both').waitFor()
    await expectAccessible(page)
    await dialog.getByRole('textbox', { name: 'Tenant' }).fill('leaving')
    await button(page, 'Count the runs').click()
    await button(page, 'End 1 run').click()
    await page.getByText('1 run is cancelled.').waitFor()
    await jobs.reaches(leaving, 'cancelled')
    await jobs.reaches(staying, 'waiting')
    expectClean(page)
  })

  it('says when nobody handles a job', async () => {
    await site.world.sql(
      `update millrace.jobs set retired_at = now() where declaration ->> 'name' = 'invoice'`,
    )
    const page = await site.open('/jobs')
    await page.getByRole('row').filter({ hasText: 'Nobody handles this job' }).getByRole('link').click()
    expect(await page.getByRole('alert').innerText()).toContain('No current deployment declares it')
    expectClean(page)
  })
})
