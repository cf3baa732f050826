import { setTimeout as delay } from 'node:timers/promises'
import type { Db } from '../../../../src/postgres/db/port.ts'
import type { Clock } from '../../../../src/base/ports/ports.ts'
import { systemClock } from '../../../../src/base/ports/system-ports.ts'
import type { EngineSettings } from '../../../../src/webhooks/engine/limits/settings.ts'
import type { WebhookInput } from '../../../../src/base/api/webhook.ts'
import { importWebhooks } from '../../../../src/webhooks/registry/import-webhooks.ts'
import { retryWebhook } from '../../../../src/webhooks/registry/redrive.ts'
import { startMember, type Member } from '../support/fleet.ts'
import { createScriptedFormat } from './scripted-format.ts'
import { createScriptedEndpoint, type ScriptedEndpoint } from '../support/script.ts'
import type { World } from '../support/world.ts'
import { orAllTenants } from '../../../support/or-all-tenants.ts'
import { sealer } from '../../../support/encryption.ts'

/** Those who deliver in a run, and the ways to break one of them. */
export interface Crew
  extends
    Pick<World, 'webhook' | 'sql'>,
    Record<'kill' | 'stop' | 'outage' | 'loseAnswer', (member: number) => void> {
  db: Db
  clock: Clock
  endpoint: Pick<ScriptedEndpoint, 'history' | 'tick'>
  /** Imports a webhook that starts at the stream's first event. Returns its id. */
  import(stream: string, endpoint: Omit<Partial<WebhookInput>, 'stream'>): Promise<string>
  /** Tells them of a write. @param offsets of the events that it has published */
  wake(offsets?: readonly number[]): void
  /** Lets time pass, in units that suit their speed. */
  wait(units: number): Promise<void>
  /** Lets time pass until a call has returned. */
  finish<T>(call: Promise<T>): Promise<T>
  end(): Promise<void>
}

export async function importOne(db: Db, stream: string, input: Partial<WebhookInput>): Promise<string> {
  const endpoints = [orAllTenants({ id: crypto.randomUUID(), from: 'start', jitterPercent: 0, ...input })]
  const [imported] = await importWebhooks(
    db,
    { stream, endpoints },
    { sealer, policy: { allowInsecure: true } },
  )
  if (imported?.result !== 'created') throw new Error(JSON.stringify(imported))
  return imported.id!
}

/** Small, so that every bound is met in a short run. */
const tightSettings: Partial<EngineSettings> = {
  leaseMs: 800,
  maxConcurrency: 4,
  maxWindow: 8,
  maxTroubledUnits: 3,
  flushMs: 10,
  lingerMs: 20,
  spillAfterMs: 30,
  maxLanes: 2,
}

/** Three engines of started apps. Two of the ordered webhooks have a format in code. */
export function startEngines(world: World, plan: ScriptedEndpoint['plan']): Crew {
  const endpoint = createScriptedEndpoint(systemClock, plan)
  const { format, failing } = createScriptedFormat()
  const formatKeys: string[] = []
  let born = 0
  const gone: Promise<void>[] = []
  const start = (): Member => {
    const name = `engine ${born++}`
    const delivery = (id: string) => ({ ...endpoint.deliveryFor(name)(id), format })
    return startMember({ name, db: world.db, delivery, settings: tightSettings, pollMs: 25, formatKeys })
  }
  const members = [start(), start(), start()]
  const stop = (index: number): void => {
    gone.push(members[index]!.stop(20))
    members[index] = start()
  }
  return {
    ...{ db: world.db, sql: world.sql, clock: systemClock, endpoint, stop },
    async webhook(input = {}) {
      const created = await world.webhook(input)
      if (input.tenant !== 'acme' && (input.filter ?? null) === null) return created
      formatKeys.push(`format ${input.stream} own`)
      await world.sql("update millrace.webhooks set format = 'own' where id = $1", [created.id])
      return created
    },
    import: (stream, input) =>
      importOne(world.db, stream, { ...input, url: `${world.receiver.url}/${crypto.randomUUID()}` }),
    kill(index) {
      // it notices nothing: it is ended in the background, without a database
      members[index]!.cut()
      stop(index)
    },
    outage: (index) => members[index]!.outage(100),
    loseAnswer: (index) => members[index]!.loseNextFlush(),
    wake: () => members.forEach(({ wake }) => wake('all')),
    async wait(ms) {
      await delay(ms)
      // instead of waiting for five seconds
      for (const id of failing) await retryWebhook(world.db, id)
    },
    finish: (call) => call,
    async end() {
      await Promise.all([...members.map((one) => one.stop()), ...gone])
      await world.sql('delete from millrace.webhooks')
    },
  }
}
