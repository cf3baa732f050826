// Millrace calls this with each message of the queue `emails`, whose target is https://your-app/api/emails.
import { createQueueHandler } from 'millrace/webhooks'

export const POST = createQueueHandler<{ to: string }>(process.env.EMAILS_SECRET!, async ({ data }) => {
  console.log('sending a welcome mail to', data.to)
})
