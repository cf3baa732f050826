import { setImmediate as nextTurn } from 'node:timers/promises'
import { describe, expect, it, onTestFinished } from 'vitest'
import { createCancel, type Cancel } from '../../../src/webhooks/sending/cancel.ts'
import { createFetchSender } from '../../../src/webhooks/sending/fetch-sender.ts'
import { createNodeSender } from '../../../src/webhooks/sending/node-sender.ts'
import type { Sender } from '../../../src/webhooks/sending/sender.ts'
import { startReceiver, type Handle } from '../support/receiver.ts'

const policy = { allowInsecure: true }
const delivered = { kind: 'answer', status: 200 }
const failed = { kind: 'error', reason: 'reset' }
const ok: Handle = (_request, response) => void response.end()
const close: Handle = ({ socket }) => void socket.destroy()
const reset: Handle = ({ socket }) => void socket.resetAndDestroy()

/** The receiver treats its requests as given, and answers all further ones. */
async function start(sender: Sender, script: Handle[]) {
  const server = await startReceiver((request, response) => (script.shift() ?? ok)(request, response))
  onTestFinished(async () => void (await Promise.all([sender.close(), server.close()])))
  async function send(cancel?: Cancel) {
    const headers = { 'webhook-id': crypto.randomUUID() }
    const result = await sender.send({ url: server.origin, headers, body: '{}', timeoutMs: 20_000, cancel })
    // only then does fetch reuse the connection
    await nextTurn()
    return result
  }
  return { server, send }
}

describe.each<[string, string, () => Sender, Handle]>([
  ['Node', 'closed', () => createNodeSender({ policy }), close],
  ['Node', 'reset', () => createNodeSender({ policy }), reset],
  ['fetch', 'closed', () => createFetchSender({ policy, fetch }), close],
])('the %s sender, when a connection is %s', (_name, _how, create, cut) => {
  it('sends the same request again if the connection was kept alive', async () => {
    const { server, send } = await start(create(), [ok, cut])
    expect([await send(), await send()]).toMatchObject([delivered, delivered])
    expect(server.requests[2]).toEqual(server.requests[1])
  })

  it.each<[string, Handle[]]>([
    ['the new one breaks too', [ok, cut, cut]],
    ['it was a new one', [(_request, response) => void response.setHeader('connection', 'close').end(), cut]],
  ])('fails if %s', async (_what, script) => {
    const { server, send } = await start(create(), [...script])
    expect([await send(), await send()]).toMatchObject([delivered, failed])
    expect(server.requests).toHaveLength(script.length)
  })

  it('sends nothing again once the status has come (W1)', async () => {
    const begin: Handle = (request, response) => void response.write('a', () => close(request, response))
    const { server, send } = await start(create(), [ok, begin])
    expect([await send(), await send()]).toMatchObject([delivered, delivered])
    expect(server.requests).toHaveLength(2)
  })

  it("doesn't report a failed connect if the server went down with the first request", async () => {
    const crash: Handle = (request, response) => {
      cut(request, response)
      void server.close()
    }
    const { server, send } = await start(create(), [ok, crash])
    expect([await send(), await send()]).toMatchObject([delivered, failed])
    expect(await send()).toMatchObject({ reason: 'connect' })
  })

  it('can cancel the second request', async () => {
    const cancel = createCancel()
    const { send } = await start(create(), [ok, cut, () => cancel.cancel()])
    expect([await send(), await send(cancel)]).toMatchObject([delivered, { reason: 'aborted' }])
  })
})

it('the second request gets a new connection, even if others are idle', async () => {
  const { server, send } = await start(createNodeSender({ policy }), [ok, ok, reset])
  await Promise.all([send(), send()])
  expect(await send()).toMatchObject(delivered)
  expect(server.connections()).toBe(3)
})
