import { neon } from '@neondatabase/serverless'
import { drizzle } from 'drizzle-orm/neon-http'
import { createMillrace } from 'millrace'
import { defineApp } from 'millrace/app'
import { createClient } from 'millrace/client'
import { createNeonFetchDb } from 'millrace/neon-fetch'
import { createNeonHttpDb } from 'millrace/neon-http'
import { wrapFetch } from './wrap-fetch.js'

const { DATABASE_URL: url, MILLRACE_NEON_GATEWAY: gateway, API_URL, API_KEY } = process.env
const address = Object.assign(new URL(url), { host: gateway }).href

const own = drizzle({ client: neon(address) })
export const overHttp = createMillrace({ db: createNeonHttpDb({ url, gateway }) })
const byFetch = createMillrace({ db: createNeonFetchDb({ url, gateway }) })
const overOwn = createMillrace({ db: createNeonHttpDb({ drizzle: own }) })
export const app = defineApp({ db: createNeonHttpDb({ drizzle: own }) })
export const client = createClient({ url: API_URL, key: API_KEY })

const event = { type: 'placed', data: 1 }

/** Each way to publish: who has the stream, and the call. */
const ways = {
  'neon-http': [overHttp, (stream) => stream.publish(event)],
  'neon-fetch': [byFetch, (stream) => stream.publish(event)],
  'neon-http-batch': [overHttp, (stream) => overHttp.batch((tx) => [stream.publish(event, { tx })])],
  'neon-fetch-batch': [byFetch, (stream) => byFetch.batch((tx) => [stream.publish(event, { tx })])],
  'own-drizzle': [overOwn, (stream) => stream.publish(event)],
  'own-tx': [overHttp, (stream) => stream.publish(event, { tx: own })],
  'own-batch': [overHttp, (stream) => own.batch([stream.publish(event, { tx: own })])],
  'own-neon': [overHttp, (stream) => stream.publish(event, { tx: own.$client })],
  app: [app.store, (stream) => stream.publish(event)],
  client: [client, (stream) => stream.publish(event)],
}

export async function countOf(store, name) {
  wrapFetch()
  return (await store.stream(name).read()).events.length
}

/** Sends a message, publishes in each way, and responds with the number of events that each then reads. */
export async function publishAndRead(route) {
  wrapFetch()
  await overHttp.queue(route).send({ data: 1 })
  const counts = {}
  for (const [way, [store, publish]] of Object.entries(ways)) {
    await publish(store.stream(`${route}.${way}`))
    counts[way] = await countOf(store, `${route}.${way}`)
  }
  return Response.json(counts)
}

export async function ordersOf(...stores) {
  const counts = []
  for (const store of stores) counts.push(await countOf(store, 'orders'))
  return `orders: ${counts.join(', ')}`
}

export const Orders = () => ordersOf(overHttp, client)
