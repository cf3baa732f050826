import { days, defineApp } from 'millrace/app'
import { z } from 'zod'
import { askModel } from './model.ts'

export const app = defineApp()
export const tickets = app.stream('tickets')

const Ticket = z.object({ ticket: z.string(), question: z.string() })

export const reply = app.job(
  'reply',
  { input: Ticket },
  async ({ data, step, progress }) => {
    const draft = await step.run('draft', ({ signal }) =>
      askModel(data.question, signal),
    )

    progress({ draft })
    const approval = await step.waitFor('approval', {
      schema: z.boolean(),
      timeoutMs: days(3),
    })
    progress(null)
    if (approval?.value !== true) return { sent: false }

    await step.transaction('send', (tx) =>
      tickets.publish(
        { type: 'ticket.answered', key: data.ticket, data: { text: draft } },
        { tx },
      ),
    )
    return { sent: true }
  },
)
