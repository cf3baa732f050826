import { createHash } from 'node:crypto'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import { verifyWebhook } from 'millrace/webhooks'
import type { Random } from '../../../support/random.ts'
import type { Attempt, History } from '../history.ts'
import { successStatus, type WebhookProfile } from './webhook-profiles.ts'

/** Takes all webhooks of a run, each below its own path, and writes down every request. */
export interface ChaosReceiver {
  urlOf(profile: WebhookProfile): string
  /** From now on it takes these, signed with that secret. */
  expect(profile: WebhookProfile, secret: string): void
  /** From now on every request is answered with success. */
  heal(): void
  close(): Promise<void>
}

interface Endpoint {
  profile: WebhookProfile
  secret: string
  delivered: Set<number>
}

export async function startChaosReceiver(history: History, random: Random): Promise<ChaosReceiver> {
  const endpoints = new Map<string, Endpoint>()
  let healed = false

  async function take(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const begun = performance.now()
    const { profile, secret, delivered } = endpoints.get(request.url!.replace(/\d+$/, ''))!
    const body = await buffer(request)
    const { number, key } = (JSON.parse(body.toString()) as { data: { number: number; key: string | null } })
      .data
    const attempt: Attempt = {
      webhook: profile.name,
      event: number,
      url: url + request.url,
      id: String(request.headers['webhook-id']),
      body: createHash('sha256').update(body).digest('base64'),
      genuine: await isGenuine(secret, request, body),
      sender: String(request.headers['x-sent-by']),
      signed: Number(request.headers['webhook-timestamp']) * 1000 - performance.timeOrigin,
      begun,
      ended: Infinity,
      ok: false,
      status: 0,
    }
    const count = history.attempts.push(attempt)
    const end = (): void => void (attempt.ended = Math.min(attempt.ended, performance.now()))
    response.once('close', end)
    const act = healed || delivered.has(number) ? 'ok' : profile.act(random, { key, number })
    if (act === 'hang') return
    if (act === 'reset') return void response.socket?.resetAndDestroy()
    if (act === 'slow') await delay(random.whole(10, 100))
    if (response.destroyed) return
    end()
    attempt.ok = act !== 'error'
    if (attempt.ok) delivered.add(number)
    attempt.status = attempt.ok ? successStatus(count) : 500
    response.writeHead(attempt.status).end()
  }

  const server = createServer((request, response) => {
    // a sender that was killed leaves half a request
    take(request, response).catch(() => response.destroy())
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const pathOf = ({ name }: WebhookProfile): string => `/${encodeURIComponent(name)}/`
  return {
    urlOf: (profile) => url + pathOf(profile),
    expect: (profile, secret) =>
      void endpoints.set(pathOf(profile), { profile, secret, delivered: new Set() }),
    heal: () => void (healed = true),
    async close() {
      const closed = new Promise((resolve) => server.close(resolve))
      server.closeAllConnections()
      await closed
    },
  }
}

function isGenuine(secret: string, { headers }: IncomingMessage, body: Buffer): Promise<boolean> {
  return verifyWebhook({ secret, headers, body }).then(
    () => true,
    () => false,
  )
}
