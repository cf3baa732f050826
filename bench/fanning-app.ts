// A worker with a job that calls another one for as many inputs as it is told. It reports when it is ready, and each result.
import { z } from 'zod'
import { defineApp } from 'millrace/app'

const app = defineApp()
const input = z.object({ id: z.string() })
const page = app.job('page', { input, localConcurrency: 500 }, ({ data }) => ({ id: data.id, words: 1 }))
const site = app.job<number>('site', {}, async ({ data: length, step }) => {
  const inputs = Array.from({ length }, (_, n) => ({ id: String(n).padStart(36, '0') }))
  const results = await step.callMany('pages', page, inputs, { concurrency: 1000 })
  const isRight = results.length === length && results.every(({ id }, n) => id === inputs[n]!.id)
  process.send!({ isRight })
})
process.on('disconnect', () => process.exit())
process.on('message', (length: number) => void site.send(length))
await app.start()
process.send!('ready')
