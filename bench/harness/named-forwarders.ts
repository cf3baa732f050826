import type { ForwarderProcess } from './forwarder-process.ts'
import type { Installation } from './installation.ts'
import { holdsWithin } from './service.ts'

export interface Forwarder {
  process: ForwarderProcess
  /** What the database calls it. */
  name: string
}

/** Starts one after the other, and waits until the database lists each. */
export async function startForwarders(installation: Installation, count: number): Promise<Forwarder[]> {
  const forwarders: Forwarder[] = []
  while (forwarders.length < count) {
    const process = await installation.start('forward')
    forwarders.push({ process, name: await newName(installation, forwarders) })
  }
  return forwarders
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
