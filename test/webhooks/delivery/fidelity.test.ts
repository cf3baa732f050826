import { readFileSync } from 'node:fs'
import { sql } from 'drizzle-orm'
import { Webhook } from 'standardwebhooks'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { createWebhook } from '../../../src/webhooks/registry/create-webhook.ts'
import { createDelivery } from '../../../src/webhooks/engine/attempt/attempt.ts'
import { drain } from './support/drain.ts'
import { createNodeSender } from '../../../src/webhooks/sending/node-sender.ts'
import { createNodeSigner } from '../../../src/webhooks/signing/node-sign.ts'
import { describeOnEveryDriver } from '../../postgres/contract/drivers.ts'
import { startReceiver, type ReceivedRequest, type Receiver } from '../../support/receiver.ts'
import { stoppedClock } from '../../support/stopped-clock.ts'
import { kindOf, countStatements } from './support/counting-db.ts'
import { offsetOf } from './support/world.ts'
import { sealer } from '../../support/encryption.ts'

interface PayloadCase {
  json: string
  why: string
  refused?: boolean
}

const vectors = JSON.parse(
  readFileSync(new URL('../../support/vectors/payload-fidelity.json', import.meta.url), 'utf8'),
) as { cases: PayloadCase[] }
const cases = vectors.cases.filter(({ refused }) => refused !== true)

const ports = createSystemPorts()
const policy = { allowInsecure: true }

describeOnEveryDriver('deliveries', (given) => {
  let receiver: Receiver
  const sender = createNodeSender({ policy })
  const delivery = createDelivery({ sender, createSigner: createNodeSigner, sealer, ports })
  beforeAll(async () => {
    receiver = await startReceiver()
  })
  afterAll(async () => {
    await sender.close()
    await receiver.close()
  })

  const at = (path: string): ReceivedRequest[] => receiver.requests.filter((one) => one.path === path)
  const createOn = (stream: string, path: string) => {
    const url = `${receiver.url}${path}`
    return createWebhook(
      given().db,
      { stream, url, from: 'start', scheduleMs: [0, 0, 0], jitterPercent: 0 },
      { sealer, policy },
    )
  }

  it('carry every payload byte for byte, signed so that standardwebhooks verifies it (S9, W1, W2)', async () => {
    const { db } = given()
    const { secret } = await createOn('payloads', '/payloads')
    const { offsets } = await publishEvents(
      db,
      'payloads',
      cases.map(({ json, why }) => ({ type: 'case', key: why, dataText: json })),
    )
    const report = await drain({ db, ports, delivery, environment: null, budgetMs: 30_000 })
    expect(report).toMatchObject({ cut: false, webhooks: 1, nextDueInMs: null })
    const byOffset = new Map(at('/payloads').map((one) => [offsetOf(one), one]))
    for (const [index, { json, why }] of cases.entries()) {
      const { body, headers } = byOffset.get(offsets[index]!)!
      const text = body.toString('utf8')
      const data = text.slice(text.indexOf(',"data":') + ',"data":'.length, -1)
      expect(data, why).toBe(json.trim())
      expect(() => new Webhook(secret).verify(text, headers as Record<string, string>), why).not.toThrow()
    }
    expect(at('/payloads')).toHaveLength(cases.length)
  })

  it('have the same webhook-id and body on every attempt, and each signature is valid (W2)', async () => {
    const { db } = given()
    const { secret } = await createOn('attempts', '/attempts')
    receiver.answerNext({ status: 500 }, { reset: true })
    await publishEvents(db, 'attempts', [{ type: 't', dataText: '{"b":1.0,"a":"\\u0000"}' }])
    for (let tries = 0; tries < 10 && at('/attempts').length < 3; tries++) {
      await drain({ db, ports, delivery, environment: null, budgetMs: 10_000 })
    }
    const attempts = at('/attempts')
    expect(attempts).toHaveLength(3)
    expect(new Set(attempts.map(({ headers }) => headers['webhook-id'])).size).toBe(1)
    expect(new Set(attempts.map(({ body }) => body.toString('utf8'))).size).toBe(1)
    for (const { body, headers } of attempts) {
      new Webhook(secret).verify(body.toString('utf8'), headers as Record<string, string>)
    }
  })

  it('have their signature under other names too, where a webhook asks for it (W2)', async () => {
    const { db } = given()
    const input = {
      stream: 'renamed',
      url: `${receiver.url}/renamed`,
      from: 'start',
      headerPrefix: 'Svix',
    } as const
    const { secret } = await createWebhook(db, input, { sealer, policy })
    await publishEvents(db, 'renamed', [{ type: 't', dataText: '1' }])
    await drain({ db, ports, delivery, environment: null, budgetMs: 10_000 })
    const { body, headers } = at('/renamed')[0]!
    const renamed = ['id', 'timestamp', 'signature'].map((name) => [
      `webhook-${name}`,
      headers[`svix-${name}`],
    ])
    new Webhook(secret).verify(body.toString('utf8'), Object.fromEntries(renamed) as Record<string, string>)
    new Webhook(secret).verify(body.toString('utf8'), headers as Record<string, string>)
  })

  it('have an id of their own where a restored database gives an offset out again (W2)', async () => {
    const { db } = given()
    const { events, eventOffset } = db.tables
    await createOn('restored', '/restored')
    for (const data of ['"lost"', '"new"']) {
      const { offsets } = await publishEvents(db, 'restored', [{ type: 't', dataText: data }])
      await drain({ db, ports, delivery, environment: null, budgetMs: 10_000 })
      // as a restore to the time before does it
      const before = offsets[0]! - 1
      await db.drizzle.execute(sql`delete from ${events} where "offset" > ${before}`)
      await db.drizzle.execute(sql`update ${db.tables.routedStreams} set through = least(through, ${before})`)
      await db.drizzle.execute(sql`update ${db.tables.webhooks} set "offset" = least("offset", ${before})`)
      await db.drizzle.execute(
        sql`select setval(${`"millrace"."${eventOffset.seqName}"`}::regclass, ${before}::bigint, ${before > 0}::boolean)`,
      )
    }
    const [lost, fresh] = at('/restored')
    expect(offsetOf(fresh!)).toBe(offsetOf(lost!))
    expect(fresh!.headers['webhook-id']).not.toBe(lost!.headers['webhook-id'])
  })

  it('of ten events to one webhook take three statements: claim, flush, claim', async () => {
    const { db, statements } = countStatements(given().db)
    await createOn('few', '/few')
    await publishEvents(
      db,
      'few',
      Array.from({ length: 10 }, (_, n) => ({ type: 't', key: `k${n % 3}`, dataText: String(n) })),
    )
    statements.length = 0
    const stopped = { ...ports, clock: stoppedClock(ports.clock) }
    await drain({ db, ports: stopped, delivery, environment: null, budgetMs: 20_000 })
    expect(at('/few')).toHaveLength(10)
    expect(statements.map(kindOf)).toEqual(['claim', 'flush', 'claim'])
  })
})

describe('the payload vectors', () => {
  it('are there', () => expect(cases.length).toBeGreaterThan(15))
})
