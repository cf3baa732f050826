// An app that reads documents in a called job, and keeps their text and status in rows of its own.
import { sql } from 'drizzle-orm'
import { z } from 'zod'
import type { App } from '../../../src/app/entries/node-app.ts'

export const documentsTable = 'create table public.documents (id text primary key, status text, content text)'

export function declareDocuments(app: App) {
  const service = { isDown: true }
  const ocr = app.job('ocr', { input: z.string(), maxAttempts: 1 }, ({ data }) => {
    if (service.isDown) throw new Error('the OCR service is down')
    return `text of ${data}`
  })
  const ingest = app.job(
    'ingest',
    {
      input: z.string(),
      onEnd: ({ data, run, step }) =>
        step.transaction('status', async (tx) => {
          await tx.execute(sql`update public.documents set status = ${run.state} where id = ${data}`)
        }),
    },
    async ({ data, step }) => {
      const text = await step.call('read', ocr, data)
      await step.transaction('store', async (tx) => {
        await tx.execute(sql`update public.documents set content = ${text} where id = ${data}`)
      })
    },
  )
  const patient = app.job('patient', { input: z.string() }, ({ data, step }) =>
    step.call('read', ocr, data, { maxAttempts: 2, backoff: { baseMs: 3_600_000 } }),
  )
  const upload = (id: string): Promise<void> =>
    app.store.transaction(async (tx) => {
      await tx.execute(sql`insert into public.documents values (${id}, 'processing')`)
      await ingest.send(id, { tx })
    })
  return { service, ocr, patient, upload }
}
