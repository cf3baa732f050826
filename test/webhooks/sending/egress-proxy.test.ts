import { isIP } from 'node:net'
import { inspect } from 'node:util'
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { egressProxy } from '../../../src/cli/doctor/proxy-findings.ts'
import { createEdge as createFetchEdge } from '../../../src/runtime/edge/create-edge.ts'
import { createEdge } from '../../../src/runtime/edge/node-edge.ts'
import { readOverview } from '../../../src/server/http/handlers/read-overview.ts'
import { openWarningSender } from '../../../src/webhooks/sending/node-warning-sender.ts'
import { createSystemPorts, silentLog } from '../../../src/base/ports/system-ports.ts'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import { createNodeSender } from '../../../src/webhooks/sending/node-sender.ts'
import { targetPolicyOf } from '../../../src/webhooks/sending/targets/allowed-targets.ts'
import type { TargetPolicy } from '../../../src/webhooks/sending/targets/target-url.ts'
import { createWorld } from '../delivery/support/world.ts'
import { createDrivenClock } from '../../support/clock.ts'
import { freePort } from '../../support/free-port.ts'
import { startReceiver } from '../../support/receiver.ts'
import { stubDns } from '../../support/stub-network.ts'
import { startTunnelProxy } from '../support/tunnel-proxy.ts'
import { withKey } from '../../support/encryption.ts'

const proxyAt = (port: number): string => `http://me:s%40fe@127.0.0.1:${port}`

/** @param addresses what every name resolves to */
async function setUp(addresses = ['127.0.0.1'], more: TargetPolicy = {}) {
  stubDns()
  const [proxy, receiver] = [await startTunnelProxy(), await startReceiver()]
  const { port } = new URL(receiver.url)
  const sender = createNodeSender({
    policy: { allowInsecure: true, egressProxy: proxyAt(proxy.port), ...more },
    resolve: async () => addresses.map((address) => ({ address, family: isIP(address) as 4 | 6 })),
  })
  onTestFinished(() => sender.close().then(receiver.close))
  const send = (start = 'http://hooks.example.com') =>
    sender.send({ url: `${start}:${port}/`, headers: {}, body: '{}', timeoutMs: 60_000 })
  return { proxy, receiver, port, send, asked: () => proxy.asked.map(({ to }) => to.replace(`:${port}`, '')) }
}

function recordWarnings() {
  const warnings: string[] = []
  return { warnings, ports: createSystemPorts({ ...silentLog, warn: (_, text) => warnings.push(text) }) }
}

afterEach(() => void vi.unstubAllEnvs())

describe('an egress proxy', () => {
  it('gets the address and the credentials, the endpoint gets its name, and the tunnel is kept', async () => {
    const { proxy, receiver, port, send } = await setUp(['::1', '127.0.0.1'])
    expect([await send(), await send()]).toMatchObject([{ status: 200 }, { status: 200 }])
    expect(proxy.asked).toEqual([{ to: `127.0.0.1:${port}`, login: `Basic ${btoa('me:s@fe')}` }])
    expect(receiver.requests[0]!.headers.host).toBe(`hooks.example.com:${port}`)
    expect(receiver.requests[0]!.headers).not.toHaveProperty('proxy-authorization')
  })

  it('gets an IPv6 address if there is no other', async () => {
    const { send, asked } = await setUp(['::1'])
    expect([await send(), await send('http://[::1]')]).toMatchObject([{ status: 200 }, { status: 200 }])
    expect(asked()).toEqual(['[::1]', '[::1]'])
  })

  it('W6: is never asked for a forbidden address, even if a name changes its answer', async () => {
    const addresses = ['127.0.0.2']
    const { proxy, send, asked } = await setUp(addresses, {
      allowInsecure: false,
      allowedCidrs: ['127.0.0.2/32'],
    })
    proxy.next.push(503)
    await send('https://hooks.example.com')
    addresses.push('127.0.0.1')
    for (const start of ['https://hooks.example.com', 'https://127.0.0.1'])
      expect(await send(start)).toMatchObject({ reason: 'forbidden' })
    expect(asked()).toEqual(['127.0.0.2'])
  })

  it('is asked for the next address if one fails or hangs, and only one tunnel stays', async () => {
    const addresses = ['127.0.0.3', '127.0.0.2', '127.0.0.1']
    const { proxy, send, asked } = await setUp(addresses)
    proxy.next.push(503, null)
    expect(await send()).toMatchObject({ status: 200 })
    expect(asked().toSorted()).toEqual(addresses.toSorted())
    await expect.poll(proxy.open).toBe(1)
  })

  it.for([
    [407, 'proxy', 'refused the connection (407): check its credentials and its rules'],
    [403, 'proxy', 'refused the connection (403): check that it allows CONNECT to this address and port'],
    [503, 'connect', 'could not reach the endpoint (503)'],
  ] as const)(
    'fails the attempt with a %i, and nothing is sent around it',
    async ([status, reason, text]) => {
      const { proxy, receiver, send } = await setUp()
      proxy.next.push(status)
      expect(await send()).toMatchObject({ reason, message: `the sender's egress proxy ${text}` })
      expect(receiver.requests).toEqual([])
      await expect.poll(proxy.open).toBe(0)
      expect(await send()).toMatchObject({ status: 200 })
    },
  )

  it('fails the attempt if it is down, and nothing is sent around it', async () => {
    const { receiver, send } = await setUp(undefined, { egressProxy: proxyAt(await freePort()) })
    const message = "the sender's egress proxy cannot be reached (ECONNREFUSED)"
    expect(await send()).toMatchObject({ reason: 'proxy', message })
    expect(receiver.requests).toEqual([])
  })

  it('is named in the log once a minute while it fails, and not if the endpoint does', async () => {
    const [proxy, clock] = [await startTunnelProxy(), createDrivenClock()]
    const warn = vi.fn<typeof silentLog.warn>()
    const ports = { ...createSystemPorts({ ...silentLog, warn }), clock }
    const settings = readSettings({
      MILLRACE_EGRESS_PROXY: proxyAt(proxy.port),
      MILLRACE_ALLOW_INSECURE_TARGETS: '1',
    })
    const sender = openWarningSender({ policy: targetPolicyOf(settings) }, ports)
    onTestFinished(() => sender.close())
    const origin = `http://127.0.0.1:${proxy.port}`
    const counts = []
    for (const status of [503, 407, 407, 407]) {
      proxy.next.push(status)
      await sender.send({ url: origin, headers: {}, body: '{}', timeoutMs: 60_000 })
      counts.push(warn.mock.calls.length)
      await clock.advance(30_000)
    }
    expect(counts).toEqual([0, 1, 1, 2])
    expect(warn).toHaveBeenLastCalledWith(
      { proxy: origin },
      expect.stringContaining('refused the connection (407)'),
    )
  })

  it('is used by drains on Node, while drains that only have fetch leave the webhooks', async () => {
    const [proxy, world] = [await startTunnelProxy(), await createWorld()]
    onTestFinished(world.close)
    const { warnings, ports } = recordWarnings()
    vi.stubEnv('HTTPS_PROXY', proxyAt(proxy.port))
    const direct = { ...withKey, DATABASE_URL: world.url, MILLRACE_ALLOW_INSECURE_TARGETS: '1' }
    const env = { ...direct, MILLRACE_EGRESS_PROXY: proxyAt(proxy.port) }
    const options = { openDb: () => world.db }
    await world.webhook({ maxAttempts: 1 })
    await world.publish(['k'])
    expect(await createFetchEdge(ports, options).drainAll(env, 60_000)).toMatchObject({
      webhooks: 0,
      cut: false,
    })
    expect(warnings.join()).toContain("can't use MILLRACE_EGRESS_PROXY")
    await createEdge(ports, options).drainAll(env, 60_000)
    expect([proxy.asked.length, world.receiver.requests.length]).toEqual([1, 1])
    expect(warnings.join()).not.toContain('HTTPS_PROXY')
    await createEdge(ports, options).drainAll(direct, 60_000)
    expect(warnings.join()).toContain('HTTPS_PROXY is set')
    await world.publish(['k'])
    proxy.next.push(403)
    await createEdge(ports, options).drainAll(env, 60_000)
    expect(warnings.join()).toContain('egress proxy refused')
    expect((await readOverview(world.db)).failing).toMatchObject([{ cause: 'proxy' }])
  })
})

describe('MILLRACE_EGRESS_PROXY', () => {
  it.for([
    'me:hush@proxy:3128',
    'socks5://me:hush@proxy/',
    'http://me:1/hush@proxy',
    'http://me:hush%@proxy',
    'http://me:hush@',
  ])('refuses %s, and does not show it', async (value) => {
    const reading = async (): Promise<unknown> => readSettings({ MILLRACE_EGRESS_PROXY: value })
    const error = await reading().catch((thrown: unknown) => thrown)
    expect(error).toMatchObject({ code: 'INVALID_SETTING', details: { setting: 'MILLRACE_EGRESS_PROXY' } })
    expect(inspect(error)).not.toContain('hush')
  })

  it('is suggested once if only HTTPS_PROXY is set', async () => {
    const { warnings, ports } = recordWarnings()
    vi.stubEnv('HTTPS_PROXY', proxyAt(await freePort()))
    for (let n = 0; n < 2; n++) openWarningSender({ policy: targetPolicyOf(readSettings({})) }, ports)
    expect(warnings).toEqual([expect.stringMatching(/^HTTPS_PROXY is set[^@]*MILLRACE_EGRESS_PROXY$/)])
  })

  it('is checked by doctor, which shows no credentials', async () => {
    const [up, down] = [proxyAt((await startTunnelProxy()).port), proxyAt(await freePort())]
    const envs = [{}, { https_proxy: up }, { MILLRACE_EGRESS_PROXY: up }, { MILLRACE_EGRESS_PROXY: down }]
    const findings = (await Promise.all(envs.map(egressProxy))).flat()
    expect(findings.map(({ level }) => level)).toEqual(['warn', 'ok', 'fail'])
    expect(JSON.stringify(findings)).not.toContain('@')
  })
})
