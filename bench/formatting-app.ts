// A started app whose stream has a format: an envelope of its own, with a hex HMAC of the body.
import { createHmac } from 'node:crypto'
import { defineApp } from '../src/app/entries/node-app.ts'
import { silentLog } from '../src/base/ports/system-ports.ts'

const app = defineApp({ log: silentLog })
app.stream('formatted', {
  formats: {
    legacy({ event, secret }) {
      const { id, type, publishedAt, data } = event
      const body = JSON.stringify({ id, event: type, createdAt: publishedAt, data })
      return { body, headers: { 'x-signature': createHmac('sha256', secret).update(body).digest('hex') } }
    },
  },
})

await app.start()
console.log('Delivering')
