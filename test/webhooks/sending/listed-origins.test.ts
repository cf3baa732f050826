import { Socket, type LookupFunction } from 'node:net'
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import { targetPolicyOf } from '../../../src/webhooks/sending/targets/allowed-targets.ts'
import { createFetchSender } from '../../../src/webhooks/sending/fetch-sender.ts'
import { createHttp2Sender } from '../../../src/webhooks/sending/connections/node-http2.ts'
import type { ResolveName } from '../../../src/webhooks/sending/connections/node-resolve.ts'
import { createNodeSender } from '../../../src/webhooks/sending/node-sender.ts'
import type { Sender, SendResult } from '../../../src/webhooks/sending/sender.ts'
import type { TargetPolicy } from '../../../src/webhooks/sending/targets/target-url.ts'
import { startReceiver } from '../../support/receiver.ts'
import { stubDns, stubNetwork } from '../../support/stub-network.ts'
import { startTunnelProxy } from '../support/tunnel-proxy.ts'

const policyOf = (list: string): TargetPolicy =>
  targetPolicyOf(readSettings({ MILLRACE_ALLOWED_TARGETS: list }))
const listed =
  'HTTP://Receiver:5001/, https://flows.shop.internal:443, https://hooks.example.com:8443, http://[fd12::1]:81'
const forbidden = { kind: 'error', reason: 'forbidden' }

function resolvingTo(addresses: string): ResolveName {
  return async () =>
    addresses.split(' ').map((address) => ({ address, family: address.includes(':') ? 6 : 4 }))
}

function post(sender: Sender, url: string): Promise<SendResult> {
  onTestFinished(() => sender.close())
  return sender.send({ url, headers: {}, body: '{}', timeoutMs: 15_000 })
}

/** Every connection fails before it begins. Returns the addresses and ports that they were for. */
function recordConnections(): string[] {
  const wanted: string[] = []
  // `stubNetwork` puts the real one back
  Socket.prototype.connect = function (this: Socket, given: unknown) {
    const { host, port, lookup } = [given].flat()[0] as { host: string; port: number; lookup: LookupFunction }
    lookup(host, {}, (_error, address) => {
      wanted.push(`${address} ${port}`)
      this.destroy(new Error('connections are stubbed'))
    })
    return this
  }
  return wanted
}

describe('W6: a listed origin', () => {
  beforeEach(stubNetwork)
  const policy = policyOf(listed)

  it.each([
    ['http://receiver:5001/hooks?a=1', '172.18.0.3', 5001],
    ['http://RECEIVER:5001', '127.0.0.1', 5001],
    ['http://receiver:5001', '100.64.0.7', 5001],
    ['http://receiver:5001', '::1', 5001],
    ['https://flows.shop.internal/', 'fd12::7', 443],
    ['https://flows.shop.internal:443/', '192.168.0.7', 443],
    ['https://hooks.example.com:8443/', '10.0.0.7', 8443],
    ['https://hooks.example.com:8443/', '8.8.8.8', 8443],
    ['http://[fd12:0::1]:81/', 'fd12::1', 81],
  ])('opens %s at %s', async (url, address, port) => {
    const wanted = recordConnections()
    const senders = url.startsWith('https') ? [createNodeSender, createHttp2Sender] : [createNodeSender]
    for (const create of senders) await post(create({ policy, resolve: resolvingTo(address) }), url)
    expect(wanted).toEqual(senders.map(() => `${address} ${port}`))
    const byFetch = createFetchSender({ policy, fetch: async () => new Response() })
    expect(await post(byFetch, url)).toMatchObject({ status: 200 })
  })

  it.each([
    ['port', 'http://receiver:5002/'],
    ['port', 'http://receiver:50011/'],
    ['port', 'http://receiver/'],
    ['port', 'https://flows.shop.internal:5001/'],
    ['port', 'http://[fd12::1]/'],
    ['scheme', 'https://receiver:5001/'],
    ['scheme', 'http://flows.shop.internal:443/'],
    ['scheme', 'http://hooks.example.com:8443/'],
    ['name', 'http://other:5001/'],
    ['name', 'http://receiver.:5001/'],
    ['name', 'http://a.receiver:5001/'],
    ['name', 'http://receiver.example.com:5001/'],
    ['name', 'http://receiver:5001@other/'],
    ['name', 'http://receiver:5001\\@other/'],
    ['name', 'http://10.0.0.7:5001/'],
  ])('opens no other %s: %s', async (_what, url) => {
    const options = { policy, resolve: resolvingTo('10.0.0.7') }
    const byFetch = createFetchSender({ ...options, fetch: async () => new Response() })
    for (const sender of [createNodeSender(options), createHttp2Sender(options), byFetch])
      expect(await post(sender, url)).toMatchObject(forbidden)
  })

  it.each([
    'https://hooks.example.com/',
    'https://hooks.example.com:8444/',
    'https://other.example.com:8443/',
  ])("doesn't open its private address to %s", async (url) => {
    for (const create of [createNodeSender, createHttp2Sender])
      expect(await post(create({ policy, resolve: resolvingTo('10.0.0.7') }), url)).toMatchObject(forbidden)
  })

  it.each([
    '169.254.169.254',
    '169.254.170.2',
    '10.0.0.7 169.254.169.254',
    '100.100.100.200',
    '168.63.129.16',
    '192.0.0.192',
    'fe80::1',
    'fe80::1%eth0',
    'fd00:ec2::254',
    'fd20:ce::254',
    '::ffff:169.254.169.254',
    '64:ff9b::a9fe:a9fe',
    '0251.0376.0251.0376',
  ])('is refused at %s, also beside ranges and through a proxy', async (addresses) => {
    const policies = [
      policy,
      policyOf(`${listed},0.0.0.0/0,::/0`),
      { ...policy, egressProxy: 'http://proxy.test' },
    ]
    for (const one of policies) {
      const options = { policy: one, resolve: resolvingTo(addresses) }
      expect(await post(createNodeSender(options), 'http://receiver:5001/')).toMatchObject(forbidden)
      expect(await post(createHttp2Sender(options), 'https://flows.shop.internal/')).toMatchObject(forbidden)
    }
  })

  it.each([
    'http://169.254.169.254',
    'http://2852039166',
    'http://[fd00:ec2::254]',
    'http://metadata.google.internal',
    'http://0.0.0.0',
  ])("can't be %s, even if a library lists it", async (url) => {
    const sender = createFetchSender({ policy: { allowedCidrs: [url] }, fetch: async () => new Response() })
    expect(await post(sender, url)).toMatchObject(forbidden)
  })
})

it("asks the system's resolver for a listed name", async () => {
  const tried = stubNetwork()
  await post(createNodeSender({ policy: policyOf(listed) }), 'http://receiver:5001/')
  expect(tried.splice(0)).toEqual([['lookup', 'receiver']])
})

it("W6: a listed origin's redirect isn't followed, directly, through a proxy or with fetch", async () => {
  stubDns()
  const [receiver, proxy] = [await startReceiver(), await startTunnelProxy()]
  onTestFinished(() => receiver.close())
  receiver.answer({ status: 307, headers: { location: '/next' } })
  const named = receiver.url.replace('127.0.0.1', 'receiver')
  const [policy, resolve] = [policyOf(`${named},${receiver.url}`), resolvingTo('127.0.0.1')]
  const egressProxy = `http://127.0.0.1:${proxy.port}`
  const results = [
    await post(createNodeSender({ policy, resolve }), named),
    await post(createNodeSender({ policy: { ...policy, egressProxy }, resolve }), named),
    await post(createFetchSender({ policy, fetch }), receiver.url),
  ]
  expect(results).toMatchObject([{ status: 307 }, { status: 307 }, { status: 307 }])
  expect(receiver.requests.map(({ path }) => path)).toEqual(['/', '/', '/'])
  expect(proxy.asked).toMatchObject([{ to: new URL(receiver.url).host }])
})

describe('NO_PROXY beside an egress proxy', () => {
  beforeEach(stubNetwork)
  const policy = {
    ...policyOf(`${listed},http://10.0.0.7,10.0.0.0/8`),
    egressProxy: 'http://proxy.test:3128',
  }

  function setNoProxy(list: string, name = 'NO_PROXY'): void {
    vi.stubEnv('no_proxy', '').stubEnv('NO_PROXY', '').stubEnv(name, list)
    onTestFinished(() => void vi.unstubAllEnvs())
  }

  it.each([
    ['localhost, RECEIVER', 'http://receiver:5001', 5001],
    ['receiver:5001', 'http://receiver:5001', 5001],
    ['*', 'http://receiver:5001', 5001],
    ['.internal', 'https://flows.shop.internal', 443],
    ['*.shop.internal:443', 'https://flows.shop.internal', 443],
    ['fd12:0::1', 'http://[fd12::1]:81', 81],
    ['[fd12::1]:81', 'http://[fd12::1]:81', 81],
    ['fd00::/8,10.0.0.0/8', 'http://10.0.0.7', 80],
    ['', 'http://receiver:5001', 3128],
    ['ceiver,receiver:5002,,.,a/b', 'http://receiver:5001', 3128],
    ['0.7,10.1.0.0/16,10.0.0.0/99', 'http://10.0.0.7', 3128],
    ['*', 'https://customer.example.com', 3128],
    ['hooks.example.com', 'https://hooks.example.com', 3128],
  ])('%j sends %s to port %i', async (list, url, port) => {
    const ports: number[] = []
    Socket.prototype.connect = function (this: Socket, given: unknown) {
      ports.push(Number(([given].flat()[0] as { port: number }).port))
      setImmediate(() => this.destroy(new Error('connections are stubbed')))
      return this
    }
    for (const [name, allowInsecure] of [
      ['NO_PROXY', false],
      ['no_proxy', true],
    ] as const) {
      setNoProxy(list, name)
      await post(
        createNodeSender({ policy: { ...policy, allowInsecure }, resolve: resolvingTo('10.0.0.7') }),
        url,
      )
    }
    expect(ports).toEqual([port, port])
  })

  it('W6: opens no forbidden address', async () => {
    setNoProxy('*')
    const sender = createNodeSender({ policy, resolve: resolvingTo('fe80::1') })
    expect(await post(sender, 'http://receiver:5001')).toMatchObject(forbidden)
  })
})
