import { connect, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { startSite } from './support/site.ts'

const inAll = 5_000
const perKey = 500
const atOnce = 50
const quiet = '/v1/streams/quiet/events?after=0'

interface Opened {
  socket: Socket
  /** The start of the response, so that a failure shows why a request was refused. */
  response: Promise<string>
}

/** Opens an event stream, or with another `accept` a long poll. */
type Open = (path: string, accept?: string) => Opened

function opener({ hostname, port }: URL, key: string, sockets: Socket[]): Open {
  return (path, accept = 'text/event-stream') => {
    const socket = connect(Number(port), hostname).on('error', () => {})
    sockets.push(socket)
    socket.write(
      `GET ${path} HTTP/1.1\r\nhost: edge\r\nauthorization: Bearer ${key}\r\naccept: ${accept}\r\n\r\n`,
    )
    const response = new Promise<string>((resolve) => {
      socket.once('data', (start) => resolve(String(start))).once('close', () => resolve(''))
    })
    return { socket, response }
  }
}

async function accepted({ socket, response }: Opened): Promise<Socket> {
  expect(await response).toMatch(/^HTTP\/1\.1 200 /)
  return socket
}

const ways: Record<string, (open: Open) => Promise<unknown>> = {
  closes: async (open) => (await accepted(open(quiet))).destroy(),
  resets: async (open) => (await accepted(open(quiet))).resetAndDestroy(),
  'ends its side first': async (open) => {
    const socket = (await accepted(open(quiet))).end()
    setTimeout(() => socket.destroy(), 1_000)
  },
  'leaves before the headers': async (open) => open(quiet).socket.destroySoon(),
  'stops reading between events, and closes': async (open) => {
    const socket = (await accepted(open('/v1/streams/busy/events?after=0'))).pause()
    setTimeout(() => socket.destroy(), 1_000)
  },
}

async function inBatches(count: number, work: (index: number) => Promise<unknown>): Promise<void> {
  for (let done = 0; done < count; done += atOnce)
    await Promise.all(Array.from({ length: Math.min(atOnce, count - done) }, (_, at) => work(done + at)))
}

// Real time, because it is workerd that finds out when a client has left.
it('in workerd, all places are free a minute after 5,000 event streams were left in every way', async () => {
  const site = await startSite({
    entry: 'workers/edge.ts',
    options: { unsafeDirectSockets: [{ host: '127.0.0.1' }] },
  })
  const sockets: Socket[] = []
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy()
    return site.close()
  })
  const url = await site.workerd.miniflare.unsafeGetDirectURL('edge')
  for (let n = 0; n < 3; n++)
    await site.call('POST', '/v1/streams/busy/events', { type: 'a', data: 'x'.repeat(2_000) })
  const byKey: Open[] = []
  for (let n = 0; n < inAll / perKey; n++) {
    const { key } = await site.call('POST', '/v1/keys', { name: `reader ${n}`, scopes: ['read'] })
    byKey.push(opener(url, String(key), sockets))
  }
  const openerOf = (index: number): Open => byKey[Math.floor(index / perKey)]!
  const asRoot = opener(url, site.rootKey, sockets)

  const leavers = Object.values(ways)
  await inBatches(inAll, (index) => leavers[index % leavers.length]!(openerOf(index)))
  const polls = Array.from({ length: atOnce }, () => asRoot(`${quiet}&wait=30`, 'application/json'))
  await sleep(1_000)
  for (const { socket } of polls) socket.destroy()
  await sleep(60_000)

  // the key whose streams were left last comes first
  await inBatches(inAll, (index) => accepted(openerOf(inAll - 1 - index)(quiet)))
  expect(await asRoot(quiet).response).toMatch(/^HTTP\/1\.1 429 /)
}, 600_000)
