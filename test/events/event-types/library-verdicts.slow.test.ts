import { Ajv2020 } from 'ajv/dist/2020.js'
import { build } from 'esbuild'
import { Miniflare } from 'miniflare'
import { expect, it, onTestFinished } from 'vitest'
import type { Mistake } from '../../../src/base/json/validation/check.ts'
import { libraryCases, libraryValues } from './support/library-cases.ts'
import worker from './support/verdicts-worker.ts'

const url = 'http://worker.test/'
const request = {
  method: 'POST',
  body: JSON.stringify({ schemas: libraryCases.map(({ schema }) => schema), values: libraryValues }),
}

async function inWorkerd(): Promise<unknown> {
  const entryPoints = [`${import.meta.dirname}/support/verdicts-worker.ts`]
  const { outputFiles } = await build({ entryPoints, bundle: true, format: 'esm', write: false })
  const workerd = new Miniflare({
    modules: [{ type: 'ESModule', path: 'worker.js', contents: outputFiles[0]!.text }],
    compatibilityDate: '2026-04-01',
    cf: false,
  })
  onTestFinished(() => workerd.dispose())
  return (await workerd.dispatchFetch(url, request)).json()
}

it.each([
  ['Node', async (): Promise<unknown> => (await worker.fetch(new Request(url, request))).json()],
  ['workerd', inWorkerd],
])("the schemas of Zod, Valibot and ArkType give Ajv's verdicts in %s", async (_, run) => {
  const mistakes = (await run()) as (Mistake | null)[][]
  const ajv = new Ajv2020({ strict: false, validateFormats: false })
  for (const [row, { name, schema, accepts }] of libraryCases.entries()) {
    const validate = ajv.compile(schema)
    const ours = libraryValues.filter((_, index) => mistakes[row]![index] === null)
    // Ajv alone knows no formats, so the library that wrote the schema judges those
    const theirs = libraryValues.filter((value, index) =>
      mistakes[row]![index]?.problem.startsWith('must be a valid') ? accepts(value) : validate(value),
    )
    expect.soft(ours, name).toEqual(theirs)
    expect.soft(ours, name).not.toEqual([])
  }
})
