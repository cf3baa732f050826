import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Webhook } from 'standardwebhooks'
import { expect, it, onTestFinished } from 'vitest'
import { queryAt } from '../examples/support/npm-start.ts'
import { bundle } from '../support/compiled.ts'
import { createMigratedDatabase } from '../support/migrated.ts'
import { startMillraceProcess, type MillraceProcess } from '../support/millrace-process.ts'
import { startReceiver } from '../support/receiver.ts'
import { blocksOf, root } from './support/code-blocks.ts'

const samples = blocksOf('README.md')
  .filter(({ language }) => language !== 'sh')
  .map(({ code }) => code)

interface Demo extends MillraceProcess {
  query(text: string): Promise<unknown[]>
}

/** Runs the code as `demo.mjs`, on a migrated database of its own. */
async function startDemo(code: string, env: Record<string, string> = {}): Promise<Demo> {
  // inside the repository, where it finds the packages that it imports
  const folder = mkdtempSync(join(root, '.docs-'))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  writeFileSync(join(folder, 'demo.mjs'), code)
  const { url, drop } = await createMigratedDatabase()
  onTestFinished(() => drop())
  // the databases of the tests have no default schema
  const usual = new URL(url)
  usual.searchParams.set('options', '-c search_path=public')
  const script = bundle(join(folder, 'demo.mjs'), join(folder, 'built'))
  const demo = startMillraceProcess({ script, env: { ...env, DATABASE_URL: usual.href } })
  onTestFinished(() => demo.kill())
  return { ...demo, query: (text) => queryAt(usual.href, text) }
}

it("the README's first example runs as pasted", async () => {
  const demo = await startDemo(samples[0]!)
  await demo.said('receipt { total: 42 }')
  expect(await demo.query('select total from demo_orders')).toEqual([{ total: 42 }])
})

it('so do its steps, its webhook and its consumer, with an address of the reader', async () => {
  const receiver = await startReceiver()
  onTestFinished(() => receiver.close())
  const code = samples.join('\n').replace('https://acme.example', receiver.url)
  expect(code).not.toContain('https:')
  const demo = await startDemo(code, { MILLRACE_ALLOW_INSECURE_TARGETS: '1' })

  await Promise.all(['thank you { total: 42 }', 'whsec_'].map((text) => demo.said(text)))
  await expect
    .poll(() => demo.query(`select state from millrace.job_runs where due_at > now() + interval '71 hours'`))
    .toEqual([{ state: 'waiting' }])

  const { body, headers } = (await receiver.waitFor(1, 60_000))[0]!
  const acme = new Webhook(/whsec_\S+/.exec(demo.output())![0])
  expect(acme.verify(body, headers as Record<string, string>)).toMatchObject({ data: { total: 7 } })

  await expect.poll(() => demo.query('select placed from demo_stats')).toEqual([{ placed: 1 }])
})
