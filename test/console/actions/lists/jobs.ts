import { expect, onTestFinished } from 'vitest'
import { defineApp, giveUp } from '../../../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../../../src/app/lifecycle/runtime.ts'
import { silentLog } from '../../../../src/base/ports/system-ports.ts'
import { button } from '../../support/browser.ts'
import type { TestConsole } from '../../support/console.ts'
import type { PageAction } from '../support/page-action.ts'

/** What a run does, and the state in which it then rests. */
const restsIn = {
  waits: 'waiting',
  fails: 'failed',
  retries: 'waiting',
  calls: 'waiting',
  undoes: 'failed',
  leavesChildren: 'failed',
} as const
type Plot = keyof typeof restsIn

const patiently = { timeout: 30_000 }

/** Starts an app with a job of this name, and returns a run of it that has come to rest. */
async function withRun({ world, rootKey, client }: TestConsole, name: string, plot: Plot) {
  const app = defineApp({ log: silentLog })
  runtimeOf(app).setHost(() => ({ env: { DATABASE_URL: world.url, MILLRACE_ROOT_KEY: rootKey } }))
  const options = { backoff: { baseMs: 3_600_000, maxMs: 3_600_000 }, keyConcurrency: Infinity }
  let attempts = 0
  function work(): never {
    attempts++
    throw plot === 'retries' || plot === 'calls' ? new Error('down') : giveUp('down')
  }
  const called = app.job(`${name}-called`, options, ({ step }) =>
    plot === 'calls' ? step.run('work', work) : step.waitFor('go'),
  )
  const job = app.job(name, options, async ({ step }) => {
    if (plot === 'waits') await step.waitFor('go')
    else if (plot === 'calls') await step.call('call', called, null)
    else if (plot === 'leavesChildren')
      await Promise.all([
        step.callMany('many', called, [1, 2], { allSettled: true }),
        step.waitFor('go').then(work),
      ])
    else if (plot === 'undoes')
      await step.run('work', work).catch(async (error: unknown) => {
        await step.run('undo', () => null)
        throw error
      })
    else await step.run('work', work)
  })
  onTestFinished(() => app.close())
  await app.start()
  const runs = client.job(name)
  const rests = (id: number, state: string) =>
    expect.poll(() => runs.get(id), patiently).toMatchObject({ state })
  async function send(): Promise<number> {
    const before = attempts
    const { id } = await job.send(undefined, { key: 'k' })
    if (plot === 'leavesChildren') await rests(id, 'waiting').then(() => job.signal(id, 'go'))
    if (plot !== 'waits') await expect.poll(() => attempts, patiently).toBe(before + 1)
    await rests(id, restsIn[plot])
    return id
  }
  const id = await send()
  if (plot === 'calls')
    await expect
      .poll(async () => (await client.job(`${name}-called`).failures()).groups, patiently)
      .toHaveLength(1)
  const stateOf = async (run = id): Promise<string> => (await runs.get(run)).state
  return {
    id,
    runs,
    send,
    stateOf,
    path: `/jobs/${name}/runs/${id}`,
    retries: async (): Promise<number> => attempts - 1,
    /** Somebody else cancels the run, or dismisses it if it has failed. */
    async othersDelete() {
      if (restsIn[plot] === 'failed') await client.queue(name).purge()
      else await runs.cancel(id, { calledRuns: true })
      return async () => expect(await stateOf()).toBe(restsIn[plot] === 'failed' ? 'failed' : 'cancelled')
    },
  }
}

const onlyEnds = { change: 'a run has no settings' }

function retryOf(name: string, plot: Plot, label: string, done: string): PageAction {
  return {
    name: `jobs: ${name}`,
    file: plot === 'undoes' ? 'pages/run/retry-from-step.tsx' : 'pages/run/run-actions.tsx',
    nobodyCan: onlyEnds,
    async arrange(site, id) {
      const { path, retries, othersDelete } = await withRun(site, id, plot)
      const page = await site.open(path)
      if (plot === 'undoes') await button(page, 'Retry from “work”').first().click()
      const press = button(page, label)
      await press.waitFor()
      return { page, press, done: page.getByText(done), times: retries, othersDelete }
    },
  }
}

function groupAction(plot: Plot, label: string, done: string): PageAction {
  const isRetry = label.startsWith('Retry')
  return {
    name: `jobs: ${label.toLowerCase()} a group that ${plot}`,
    file: 'pages/jobs/failures.tsx',
    ...(isRetry && { nobodyCan: { change: 'a retry loses nothing if the group grows' } }),
    async arrange(site, id) {
      const { runs, send, retries, othersDelete } = await withRun(site, id, plot)
      const page = await site.open(`/jobs/${id}`)
      await button(page.getByRole('region', { name: 'Failures by error' }), label).click()
      const groups = async () => (await runs.failures()).groups
      return {
        page,
        press: button(page.getByRole('dialog'), `${label.split(' ')[0]} 1 run`),
        done: page.getByText(done),
        refused: page.getByText('No run with this error is left.'),
        times: isRetry ? retries : async () => 1 - (await groups()).length,
        async othersChange() {
          await send()
          return async () => {
            expect(await groups()).toMatchObject([{ count: 2 }])
            await button(page, `${label} 2 runs`).click()
            await expect.poll(groups, patiently).toEqual([])
          }
        },
        othersDelete,
      }
    },
  }
}

export const actions: PageAction[] = [
  {
    name: 'jobs: start a run',
    file: 'pages/jobs/start-run.tsx',
    nobodyCan: { change: 'a new run changes nothing that is there', delete: 'it is not there yet' },
    async arrange(site, id) {
      const { runs } = await withRun(site, id, 'waits')
      const page = await site.open(`/jobs/${id}`)
      await button(page, 'Start a run').click()
      await page.getByLabel('Start it unchecked').check()
      const times = async (): Promise<number> => (await runs.list()).runs.length - 1
      return {
        page,
        press: button(page, 'Start'),
        done: page.getByRole('heading', { name: /^Run \d/ }),
        times,
      }
    },
  },
  {
    name: 'jobs: cancel the runs of a key',
    file: 'pages/jobs/cancel-runs.tsx',
    async arrange(site, id) {
      const { send, stateOf, othersDelete } = await withRun(site, id, 'waits')
      const page = await site.open(`/jobs/${id}`)
      await button(page, 'Cancel runs').click()
      await page.getByRole('dialog').getByRole('textbox', { name: 'Key' }).fill('k')
      await button(page, 'Count the runs').click()
      const press = button(page, 'End 1 run')
      await press.waitFor()
      return {
        page,
        press,
        done: page.getByText(/runs? (is|are) cancelled\./),
        times: async () => Number((await stateOf()) === 'cancelled'),
        async othersChange() {
          const uncounted = await send()
          return async () => {
            expect(await stateOf(uncounted)).toBe('waiting')
            await button(page, 'End 2 runs').click()
            await page.getByText('2 runs are cancelled.').waitFor()
          }
        },
        othersDelete,
      }
    },
  },
  groupAction('fails', 'Retry', 'Retried 1 run.'),
  groupAction('fails', 'Dismiss', 'Dismissed 1 run.'),
  groupAction('retries', 'Retry now', 'Retried 1 run.'),
  groupAction('retries', 'Cancel', 'Cancelled 1 run.'),
  retryOf('retry a failed run', 'fails', 'Retry from the failed step', 'The run continues.'),
  retryOf('retry from a step', 'undoes', 'Retry', 'The run continues.'),
  retryOf('start the next attempt', 'retries', 'Retry now', 'The next attempt starts now.'),
  retryOf('retry called runs', 'calls', 'Retry called runs now', 'The waiting attempts start now.'),
  {
    name: 'jobs: send a signal',
    file: 'pages/run/run-actions.tsx',
    async arrange(site, id) {
      const { id: run, runs, path, stateOf, othersDelete } = await withRun(site, id, 'waits')
      const page = await site.open(path)
      await button(page, 'Send a signal').click()
      return {
        page,
        press: button(page, 'Send'),
        done: page.getByText('Signal sent.'),
        times: async () => Number((await stateOf()) === 'succeeded'),
        async othersChange() {
          await runs.signal(run, 'go', 'theirs')
          await expect.poll(() => stateOf(), patiently).toBe('succeeded')
          return () => page.getByText(/already (ended|has a signal)/).waitFor()
        },
        othersDelete,
      }
    },
  },
  {
    name: 'jobs: cancel a run',
    file: 'pages/run/run-actions.tsx',
    async arrange(site, id) {
      const { id: run, runs, path, stateOf, othersDelete } = await withRun(site, id, 'waits')
      const page = await site.open(path)
      await button(page, 'Cancel run').click()
      return {
        page,
        press: button(page, 'End the run'),
        done: page.getByText('The run is cancelled.'),
        times: async () => Number((await stateOf()) === 'cancelled'),
        async othersChange() {
          await runs.signal(run, 'go')
          await expect.poll(() => stateOf(), patiently).toBe('succeeded')
          return () => page.getByText('This run has already ended.').waitFor()
        },
        othersDelete,
      }
    },
  },
  {
    name: 'jobs: cancel the children of a failed run',
    file: 'pages/run/children.tsx',
    nobodyCan: onlyEnds,
    async arrange(site, id) {
      const { id: run, runs, path } = await withRun(site, id, 'leavesChildren')
      const page = await site.open(path)
      await button(page, 'Cancel children').click()
      await page.getByText('This ends 2 runs').waitFor()
      const times = async (): Promise<number> => (await runs.get(run)).children!.cancelled / 2
      async function othersDelete() {
        await runs.cancel(run)
        return async () => expect(await times()).toBe(1)
      }
      return {
        page,
        press: button(page, 'End them'),
        done: page.getByText('No children are left.'),
        times,
        othersDelete,
      }
    },
  },
]
