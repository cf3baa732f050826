// One of your own routes: it stores the user and the job for the welcome email together, or not at all.
import { pgTable, text } from 'drizzle-orm/pg-core'
import { store } from '@/lib/edge'

export const maxDuration = 300

const users = pgTable('users', { email: text('email').primaryKey() })

export async function POST(request: Request): Promise<Response> {
  const { email } = (await request.json()) as { email: string }
  await store.batch((tx) => [
    tx.insert(users).values({ email }),
    store.queue('emails').send({ data: { to: email } }, { tx }),
  ])
  return Response.json({ email }, { status: 201 })
}
