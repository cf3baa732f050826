import { once } from 'node:events'
import { connect, createServer, type AddressInfo } from 'node:net'

export interface Losses {
  /** How many of the workers' next responses to a commit, or to its first phase, get lost. */
  left: number
  /** While it is set, no worker gets the second phase. */
  secondPhases?: boolean
}

/** A proxy on loopback, between the coordinator and a worker. The worker does what it is asked, even if its response is lost. */
export async function openLossyLink(worker: URL, losses: Losses): Promise<{ port: number; close(): void }> {
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ host: worker.hostname, port: Number(worker.port || 5432), noDelay: true })
    const cut = (): void => [near, far].forEach((socket) => socket.destroy())
    let isLost = false
    for (const socket of [near, far]) socket.on('error', cut).on('close', cut)
    near.on('data', (bytes) => {
      if (losses.secondPhases && bytes.includes('COMMIT PREPARED')) return cut()
      isLost = losses.left > 0 && (bytes.includes('COMMIT\0') || bytes.includes('PREPARE TRANSACTION'))
      if (isLost) losses.left--
      far.write(bytes)
    })
    far.on('data', (bytes) => (isLost ? cut() : near.write(bytes)))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return { port: (server.address() as AddressInfo).port, close: () => void server.close() }
}
