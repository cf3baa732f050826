import { errorsSoFar } from './thrown-errors.ts'
import { withMillrace } from '../../../../src/app/adapters/cloudflare.ts'
import { defineApp } from '../../../../src/app/entries/workerd-app.ts'

const app = defineApp()
app.job('receipt', { on: app.stream('orders').on('order.placed') }, () => {})

// everything that a module may keep
const { ...members } = app.store
members.stream('orders').consumer('reader')
for (const open of [members.queue, members.topic, members.lock]) open('kept')

function declareForRequest(): string {
  try {
    return app.job('export', {}, () => {}).name
  } catch (error) {
    return (error as Error).message
  }
}

export default withMillrace(app, {
  fetch: async ({ url }: Request) => Response.json(url.endsWith('/errors') ? errors : declareForRequest()),
})

const errors = errorsSoFar()
