import { createTcpProxy, type TcpProxy } from '../../test/support/tcp-proxy.ts'
import type { ForwarderProcess } from './forwarder-process.ts'
import type { Installation } from './installation.ts'
import { startPooler } from './pooler.ts'
import { holdsWithin } from './service.ts'

/** Which forwarders to start. */
export interface Forwarders {
  count: number
  /** Their statements go through PgBouncer in transaction mode, and only LISTEN to the direct address. */
  hasPooler?: boolean
}

/** A forwarder whose ways to the database can be broken. */
export interface Forwarder {
  process: ForwarderProcess
  /** What the database calls it. */
  name: string
  /** All its connections to the database go through these. */
  proxies: TcpProxy[]
}

/** Starts one after the other, and waits until the database lists each. */
export async function startForwarders(
  installation: Installation,
  { count, hasPooler }: Forwarders,
): Promise<{ forwarders: Forwarder[]; closeRoutes(): Promise<void> }> {
  const { url } = installation
  const pooler = hasPooler ? await startPooler(url) : undefined
  const forwarders: Forwarder[] = []
  while (forwarders.length < count) {
    const [pooled, direct] = [await proxyTo(pooler?.through(url) ?? url), await proxyTo(url)]
    const env = { DATABASE_URL: pooled.through(url), DATABASE_URL_UNPOOLED: direct.through(url) }
    const process = await installation.start('forward', env)
    forwarders.push({ process, name: await newName(installation, forwarders), proxies: [pooled, direct] })
  }
  async function closeRoutes(): Promise<void> {
    for (const proxy of forwarders.flatMap(({ proxies }) => proxies)) await proxy.close()
    await pooler?.close()
  }
  return { forwarders, closeRoutes }
}

function proxyTo(url: string): Promise<TcpProxy> {
  const { hostname, port } = new URL(url)
  return createTcpProxy({ host: hostname, port: Number(port) })
}

async function newName({ pool }: Installation, known: Forwarder[]): Promise<string> {
  let name: string | undefined
  await holdsWithin(30_000, async () => {
    const { rows } = await pool.query<{ name: string }>(
      `select name from millrace.workers where name ^@ 'forwarder:' and name <> all ($1)`,
      [known.map((one) => one.name)],
    )
    name = rows[0]?.name
    return name !== undefined
  })
  if (name === undefined) throw new Error('the database does not list the new forwarder')
  return name
}
