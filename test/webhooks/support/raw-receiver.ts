import { once } from 'node:events'
import { createServer, type AddressInfo, type Socket } from 'node:net'

/** A response, byte by byte. */
export interface RawResponse {
  /** One character for each byte. */
  bytes: string
  /** What happens to the connection afterwards. Default: it stays open. */
  ending?: 'close' | 'reset' | undefined
}

export interface RawReceiver {
  url: string
  /** Each request's head, and the number of its connection, from 1. */
  requests: { head: string; connection: number }[]
  close(): Promise<void>
}

/** Starts a server below HTTP. It answers each request with `respond`'s bytes. `nth` counts from 1. */
export async function startRawReceiver(respond: (nth: number) => RawResponse): Promise<RawReceiver> {
  const sockets: Socket[] = []
  const requests: RawReceiver['requests'] = []
  const server = createServer((socket) => {
    const connection = sockets.push(socket)
    let received = ''
    socket.on('error', () => {})
    socket.on('data', (data) => {
      received += data.toString('latin1')
      const [head] = /^[^]*?\r\n\r\n/.exec(received) ?? []
      if (head === undefined) return
      if (received.length < head.length + Number(/^content-length: (\d+)/im.exec(head)?.[1])) return
      received = ''
      write(socket, respond(requests.push({ head, connection })))
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`,
    requests,
    async close() {
      for (const socket of sockets) socket.destroy()
      await once(server.close(), 'close')
    },
  }
}

function write(socket: Socket, { bytes, ending }: RawResponse): void {
  socket.write(bytes, 'latin1', () => {
    if (ending === 'close') socket.end()
    if (ending === 'reset') socket.resetAndDestroy()
  })
}
