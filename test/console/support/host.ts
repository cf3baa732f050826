import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'

export interface Host {
  origin: string
  show(html: string): void
  close(): void
}

/** The app that embeds the portal, at an origin of its own. */
export async function startHost(): Promise<Host> {
  let html = ''
  const server = createServer((_, answer) => {
    answer.setHeader('content-type', 'text/html')
    answer.end(html)
  })
  await new Promise<void>((resolve) => void server.listen(0, resolve))
  return {
    origin: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    show: (page) => void (html = page),
    close: () => void server.close(),
  }
}
