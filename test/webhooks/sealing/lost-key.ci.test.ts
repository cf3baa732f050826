import { afterAll, beforeAll, expect, it } from 'vitest'
import { createSystemPorts, silentLog } from '../../../src/base/ports/system-ports.ts'
import { createMillrace } from '../../../src/millrace.ts'
import { createSealer } from '../../../src/webhooks/sealing/seal.ts'
import { createWorld, type World } from '../delivery/support/world.ts'

const [lostKey, newKey] = ['the key that was lost', 'the key that replaces it']
const previousKey = 'a key that the forwarder still has'
const ports = { ...createSystemPorts(), log: silentLog }
let world: World
beforeAll(async () => {
  world = await createWorld()
  world.start({ sealer: await createSealer({ current: newKey, previous: [previousKey] }), ports })
})
afterAll(() => world.close())

const withKeys = (encryptionKey: string, ...previousEncryptionKeys: string[]) =>
  createMillrace({
    db: world.db,
    ports,
    webhooks: { encryptionKey, previousEncryptionKeys, targets: { allowInsecure: true } },
  }).webhooks
const create = (stream: string, more = {}) =>
  withKeys(lostKey).create({ stream, url: world.receiver.url, ...more })

it('a rotation warns of a secret whose key is lost, and its advice lets waiting events go out', async () => {
  const { id } = await create('lost')
  const webhooks = withKeys(newKey)
  await world.publish(['k'], 'lost')
  for (const which of ['current', 'earlier'])
    expect((await webhooks.rotateSecret(id)).warning, which).toContain('overlap of 0')
  expect((await webhooks.rotateSecret(id, { overlapMs: 0 })).warning).toBeUndefined()
  await expect.poll(() => webhooks.deliveries(id)).toMatchObject({ deliveries: [{ state: 'delivered' }] })
  expect((await webhooks.rotateSecret(id)).warning).toBeUndefined()
})

it.for([
  [previousKey, newKey],
  [newKey, previousKey],
])(
  'the old secret still signs if the forwarder has its key, and the process that rotates does not (%#)',
  async ([creating, rotating]) => {
    const stream = crypto.randomUUID()
    const { id } = await withKeys(creating).create({ stream, url: `${world.receiver.url}/${stream}` })
    await withKeys(rotating).rotateSecret(id)
    await world.publish(['k'], stream)
    const isOwn = ({ path }) => path === `/${stream}`
    const requests = await world.receiver.waitFor((all) => all.some(isOwn), 20_000)
    expect(requests.find(isOwn).headers['webhook-signature'].split(' ')).toHaveLength(2)
  },
)

it('does not warn if the key is a previous one', async () => {
  const { id } = await create('kept')
  expect((await withKeys(newKey, lostKey).rotateSecret(id)).warning).toBeUndefined()
})

it('says that lost credentials still hold up deliveries', async () => {
  const { id } = await create('guarded', { secretHeaders: { 'x-token': 't' } })
  expect((await withKeys(newKey).rotateSecret(id)).warning).toContain('until you enter them again')
})
