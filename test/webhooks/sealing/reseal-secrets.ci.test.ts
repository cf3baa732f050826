import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { run } from '../../cli/support/run.ts'
import { createWorld, type World } from '../delivery/support/world.ts'
import { configureQueue } from '../../../src/work/queues/configure-queue.ts'
import { secretContext } from '../../../src/work/queues/queue-settings.ts'
import { createWebhook } from '../../../src/webhooks/registry/create-webhook.ts'
import { rotateSecret } from '../../../src/webhooks/registry/rotate-secret.ts'
import { resealSecrets } from '../../../src/webhooks/sealing/reseal-secrets.ts'
import { systemClock } from '../../../src/base/ports/system-ports.ts'
import { createSealer, type Sealer } from '../../../src/webhooks/sealing/seal.ts'
import { openSecret } from '../../../src/webhooks/sealing/stored-secret.ts'
import { verifyWebhook } from '../../../src/webhooks/signing/verify.ts'
import { unencrypted } from '../../support/encryption.ts'

const [oldKey, newKey] = ['the first key is long enough', 'the second key is long enough']

describe('changing the master key', () => {
  let world: World
  beforeEach(async () => {
    world = await createWorld()
  })
  afterEach(() => world.close())

  interface Stored {
    webhook_id: string
    sealed: string
  }
  const stored = () =>
    world.sql<Stored>('select webhook_id, sealed from millrace.webhook_secrets order by id')
  const make = async (sealer: Sealer) =>
    createWebhook(
      world.db,
      { stream: 'orders', url: `${world.receiver.url}/`, from: 'start' },
      { sealer, policy: { allowInsecure: true } },
    )
  const opened = async (sealer: Sealer) =>
    Promise.all((await stored()).map(({ sealed, webhook_id }) => openSecret(sealer, sealed, webhook_id)))

  it('seals anew what lies under the old key or in the clear, and the secrets stay the same', async () => {
    const before = await createSealer({ current: oldKey })
    const [a, b, clear] = [await make(before), await make(before), await make(unencrypted)]
    const rotated = await rotateSecret(world.db, a.id, {}, { sealer: before, clock: systemClock })
    const both = await createSealer({ current: newKey, previous: [oldKey] })
    expect(await resealSecrets(world.db, both)).toEqual({ resealed: 4, current: 0, unreadable: [] })
    const after = await createSealer({ current: newKey })
    const secrets = [a, b, clear, rotated].map(({ secret }) => secret)
    expect((await opened(after)).toSorted()).toEqual(secrets.toSorted())
    expect(await resealSecrets(world.db, after)).toEqual({ resealed: 0, current: 4, unreadable: [] })
  })

  it("lets processes that are one of the command's steps apart read each other's secrets", async () => {
    const previous = [oldKey, newKey]
    const steps = [
      { current: oldKey },
      { current: oldKey, previous },
      { current: newKey, previous },
      { current: newKey },
    ]
    const sealers = await Promise.all(steps.map((keys) => createSealer(keys)))
    const secrets: string[] = []
    for (const at of [0, 1, 2]) {
      if (at === 2) await resealSecrets(world.db, sealers[at]!)
      const running = sealers.slice(at, at + 2)
      for (const sealer of running) secrets.push((await make(sealer)).secret)
      for (const sealer of running) expect(new Set(await opened(sealer))).toEqual(new Set(secrets))
    }
  })

  it('has nothing to do after a rotation, which seals the new secret', async () => {
    const sealer = await createSealer({ current: newKey })
    const { id } = await make(sealer)
    const { secret } = await rotateSecret(world.db, id, {}, { sealer, clock: systemClock })
    expect(JSON.stringify(await stored())).not.toContain(secret.slice(6))
    expect(await resealSecrets(world.db, sealer)).toEqual({ resealed: 0, current: 2, unreadable: [] })
  })

  it('seals the secrets of the targets of queues anew, too', async () => {
    const policy = { allowInsecure: true }
    const target = { url: world.receiver.url }
    const rules = { sealer: await createSealer({ current: oldKey }), policy }
    const { secret } = await configureQueue(world.db, 'mails', { target }, { rules })
    await resealSecrets(world.db, await createSealer({ current: newKey, previous: [oldKey] }))
    const [row] = await world.sql<{ target_secret: string }>('select target_secret from millrace.queues')
    const after = await createSealer({ current: newKey })
    expect(await openSecret(after, row!.target_secret, secretContext('mails'))).toBe(secret)
  })

  it('leaves alone what it cannot open, names it, and goes on', async () => {
    const stranger = await make(await createSealer({ current: 'a key nobody remembers' }))
    const known = await make(await createSealer({ current: oldKey }))
    const before = await stored()
    const both = await createSealer({ current: newKey, previous: [oldKey] })
    expect(await resealSecrets(world.db, both)).toEqual({
      resealed: 1,
      current: 0,
      unreadable: [stranger.id],
    })
    const kept = (rows: Stored[]) => rows.find(({ webhook_id }) => webhook_id === stranger.id)
    expect(kept(await stored())).toEqual(kept(before))
    const row = (await stored()).find(({ webhook_id }) => webhook_id === known.id)
    expect(await openSecret(await createSealer({ current: newKey }), row!.sealed, known.id)).toBe(
      known.secret,
    )
  })

  it('goes through more than a step holds', async () => {
    const { id } = await make(unencrypted)
    await world.sql(
      `insert into millrace.webhook_secrets (id, webhook_id, sealed)
       select 'extra-' || n, $1, 'whsec_' || n from generate_series(1, 450) n`,
      [id],
    )
    const sealer = await createSealer({ current: newKey })
    expect(await resealSecrets(world.db, sealer)).toEqual({ resealed: 451, current: 0, unreadable: [] })
    expect((await stored()).every(({ sealed }) => !sealer.isStale(sealed))).toBe(true)
  })

  it('does not undo a rotation that comes in between', async () => {
    const before = await createSealer({ current: oldKey })
    await make(before)
    const both = await createSealer({ current: newKey, previous: [oldKey] })
    const seal: Sealer['seal'] = async (text, context) => {
      await world.sql(`update millrace.webhook_secrets set sealed = 'whsec_other'`)
      return both.seal(text, context)
    }
    expect(await resealSecrets(world.db, { ...both, seal })).toMatchObject({ resealed: 0 })
    expect((await stored()).map(({ sealed }) => sealed)).toEqual(['whsec_other'])
  })

  it('warns if the database has no secrets, because it may be the wrong one', async () => {
    const env = { DATABASE_URL: world.url, MILLRACE_ENCRYPTION_KEY: newKey }
    expect(await run(['reseal'], { env })).toEqual({
      code: 0,
      out: expect.stringMatching(/^! /),
      err: expect.stringContaining('has no secrets'),
    })
  })

  it('is a command, which says what it did and fails when something could not be opened', async () => {
    const { id, secret } = await make(await createSealer({ current: oldKey }))
    const env = { DATABASE_URL: world.url, MILLRACE_ENCRYPTION_KEY: newKey }
    expect(await run(['reseal'], { env: { DATABASE_URL: world.url } })).toMatchObject({
      code: 1,
      err: expect.stringContaining('MILLRACE_ENCRYPTION_KEY is not set: use the key that your running'),
    })
    expect(await run(['reseal'], { env })).toMatchObject({ code: 1, err: expect.stringContaining(id) })
    const known = { ...env, MILLRACE_PREVIOUS_ENCRYPTION_KEYS: `another old key of theirs,${oldKey}` }
    const done = await run(['reseal'], { env: known })
    expect([done.code, done.out]).toEqual([0, expect.stringContaining('re-encrypted 1 secrets')])
    const sealer = await createSealer({ current: newKey })
    expect(await opened(sealer)).toEqual([secret])
    world.start({ sealer })
    await world.publish(['k'])
    const [request] = await world.receiver.waitFor(1, 20_000)
    const { body, headers } = request!
    const verified = verifyWebhook({ body, headers, secrets: [secret] })
    await expect(verified).resolves.toMatchObject({ timestamp: expect.any(Date) })
  })
})
