import { parse } from 'dotenv'
import { describe, expect, it } from 'vitest'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import { shortLease } from '../../../src/webhooks/engine/limits/settings.ts'
import { productionEnv } from '../../project/deploy/support/sample.ts'
import { createWorld } from '../../webhooks/delivery/support/world.ts'
import { asleep, publishElsewhere, ready } from './support/asleep.ts'
import { startIdleProcess } from './support/idle-process.ts'

const minute = 60_000

// At once, since each has a database, a door and a clock of its own, and waits for silence most of the time.
describe.concurrent('a forwarder that lets its database sleep', () => {
  it('holds no connection and makes no statement until somebody rings, and then delivers what is there', async (test) => {
    const process = await asleep(test)
    const { world, door, delivery, pass, until, quiet } = process
    // the pool closes what is idle after ten seconds of its own
    await test.expect.poll(() => door.open(), { timeout: 20_000 }).toBe(0)
    const [asked, came] = [door.statements.length, door.accepted()]
    await publishElsewhere(process, 'b')
    await pass(40 * minute)
    await quiet()
    expect([door.statements.slice(asked), door.accepted()]).toEqual([[], came])
    expect(world.receiver.requests).toHaveLength(1)

    delivery.notifier.ring('s1')
    expect(await until(() => world.receiver.requests.length === 2)).toBeLessThanOrEqual(2_000)
    expect(delivery.notifier.mode).toBe('listening')
    // awake, it hears what is published
    await publishElsewhere(process, 'c')
    await until(() => world.receiver.requests.length === 3)
    await pass(10 * minute)
    expect(delivery.notifier.mode).toBe('sleeping')
  }, 180_000)

  it("sleeps again after a customer's event, although no wake follows the delivery", async (test) => {
    const world = await createWorld()
    test.onTestFinished(() => world.close())
    await world.webhook({ tenant: 'acme' })
    const env = { MILLRACE_ALLOW_INSECURE_TARGETS: '1', MILLRACE_SLEEP: '1', MILLRACE_SLEEP_AFTER_MS: '1000' }
    const { notifier } = world.start({ settings: readSettings(env), engine: shortLease })
    await test.expect.poll(() => notifier.mode).toBe('sleeping')
    await world.publishFor(['acme'])
    notifier.ring('s1')
    await world.receiver.waitFor(1, minute)
    expect(world.receiver.requests).toHaveLength(1)
    await test.expect.poll(() => notifier.mode).toBe('sleeping')
  }, 180_000)

  it('looks after its longest sleep, though nobody rang', async (test) => {
    const process = await asleep(test)
    const { world, door, delivery, clock, pass, until } = process
    const came = door.accepted()
    await publishElsewhere(process, 'b')
    const inMs = clock.nextIn()!
    expect(inMs).toBeLessThanOrEqual(60 * minute)
    await pass(inMs - 1)
    expect([door.accepted(), delivery.notifier.mode]).toEqual([came, 'sleeping'])
    await pass(1)
    await until(() => world.receiver.requests.length === 2)
  }, 180_000)

  it.for([
    ['warns once of events that nobody rang for', 'nobody', 1],
    ["doesn't warn of events that were rung for, however late", 'rung', 0],
    ["doesn't warn of events that were rung for during an outage", 'outage', 0],
  ] as const)('%s', { timeout: 180_000 }, async ([, how, count], test) => {
    const { world, door, delivery, clock, warnings, pass, until, quiet } = await asleep(test)
    await world.publish(['b', 'c'])
    // the database's clock says how long they have waited
    await world.sql('select pg_sleep(5.1)')
    if (how === 'outage') door.suspend()
    if (how === 'nobody') await pass(clock.nextIn()!)
    else delivery.notifier.ring('s1')
    if (how === 'outage') {
      await pass(1.5 * minute)
      door.resume()
      await pass(minute)
    }
    await until(() => world.receiver.requests.length === 3)
    await quiet()
    expect(warnings.filter((line) => /nobody rang.*Remove MILLRACE_SLEEP/.test(line))).toHaveLength(count)
  })

  it("N6: isn't what the deploy page sets up, so an event from SQL arrives within 2 s after ten quiet minutes", async (test) => {
    const env = { ...parse(productionEnv('')), MILLRACE_ENVIRONMENT: '' }
    const { world, delivery, pass, until, close } = await startIdleProcess(env)
    test.onTestFinished(close, minute)
    await world.webhook()
    await until(() => delivery.notifier.mode === 'listening')
    await pass(10 * minute)
    await world.sql(`select millrace.publish_event('orders', 'order.placed', '{}')`)
    expect(await until(() => world.receiver.requests.length === 1)).toBeLessThanOrEqual(2_000)
  }, 180_000)

  it('comes for a retry at its time', async (test) => {
    const process = await asleep(test)
    const { world, door, delivery, pass, until } = process
    await world.webhook({ path: '/hooks', scheduleMs: [0, 20 * minute] })
    world.receiver.answerNext({ status: 500 })
    delivery.notifier.ring('all')
    await until(() => world.receiver.requests.length === 2)
    await pass(10 * minute)
    expect(delivery.notifier.mode).toBe('sleeping')
    const came = door.accepted()
    await pass(5 * minute)
    expect([door.accepted(), delivery.notifier.mode]).toEqual([came, 'sleeping'])
    // the database's clock decides, and has hardly moved
    await world.sql(`update millrace.deliveries set due_at = now() where state = 'retrying'`)
    await world.sql('update millrace.webhooks set due_at = now() where due_at is not null')
    await pass(6 * minute)
    await until(() => world.receiver.requests.length === 3)
  }, 180_000)

  it('leaves a database alone that cuts it off and refuses it, and delivers 2 s after it is back', async (test) => {
    const process = await asleep(test)
    const { world, door, delivery, pass, until, quiet } = process
    delivery.notifier.ring('all')
    await until(() => delivery.notifier.mode === 'listening')
    await quiet()

    door.suspend()
    await until(() => delivery.notifier.mode === 'sleeping')
    const came = door.accepted()
    await publishElsewhere(process, 'b')
    await pass(40 * minute)
    expect(door.accepted()).toBe(came)

    delivery.notifier.ring('s1')
    await until(() => door.accepted() >= came + 5)
    expect(delivery.notifier.mode).toBe('sleeping')
    expect(await ready(process)).toMatchObject({ ready: false, database: 'DATABASE_UNAVAILABLE' })
    door.resume()
    expect(await until(() => world.receiver.requests.length === 2)).toBeLessThanOrEqual(2_000)
  }, 180_000)

  it('asks a database that stays away less and less often, and comes back to it by itself', async (test) => {
    const { world, door, delivery, pass, until } = await asleep(test)
    door.suspend()
    await world.publish(['b'])
    delivery.notifier.ring('all')
    await pass(2 * minute)
    const came = door.accepted()
    // what is left of the minute after the ring, then ten seconds of attempts after one, two, four … minutes
    await pass(60 * minute)
    expect(door.accepted() - came).toBeLessThan(120 + 6 * 30)
    expect(door.accepted()).toBeGreaterThan(came)
    expect(delivery.notifier.mode).toBe('sleeping')
    door.resume()
    await until(() => world.receiver.requests.length === 2, { stepMs: 1_000, atMostMs: 70 * minute })
  }, 240_000)

  it('sleeps its longest when nothing is due, however soon it goes back to sleep', async (test) => {
    const process = await asleep(test, { MILLRACE_SLEEP_AFTER_MS: '3000' })
    const { world, door, delivery, clock, pass, until } = process
    expect(delivery.notifier.agenda.nextDueAt).toBe(Infinity)
    const [asked, came] = [door.statements.length, door.accepted()]
    await pass(40 * minute)
    expect([door.statements.slice(asked), door.accepted()]).toEqual([[], came])
    // the look at the end of its longest sleep leads to no further one
    await pass(clock.nextIn()!)
    await until(() => door.accepted() > came)
    await pass(5 * minute)
    expect([delivery.notifier.mode, delivery.notifier.agenda.nextDueAt]).toEqual(['sleeping', Infinity])

    // who rings is still answered
    await publishElsewhere(process, 'b')
    delivery.notifier.ring('all')
    await until(() => world.receiver.requests.length === 2)
  }, 180_000)

  it('stays up for who reads along, and comes back for who begins to', async (test) => {
    const { delivery, pass, until } = await asleep(test)
    const { notifier } = delivery
    const wake = notifier.attach('all')
    await until(() => notifier.mode === 'listening')
    await pass(10 * minute)
    expect(notifier.mode).toBe('listening')
    wake.close()
    await pass(10 * minute)
    expect(notifier.mode).toBe('sleeping')
    const listener = notifier.listen('news')
    await until(() => notifier.mode === 'listening')
    await listener.ready
    await pass(10 * minute)
    expect(notifier.mode).toBe('listening')
    listener.close()
    await pass(10 * minute)
    expect(notifier.mode).toBe('sleeping')
  }, 120_000)
})

it("a forwarder says only once a minute that it can't listen while the database is read-only", async (test) => {
  const { world, door, delivery, warnings, pass, until, close } = await startIdleProcess()
  test.onTestFinished(close, minute)
  await until(() => delivery.notifier.mode === 'listening')
  await world.sql(
    `alter database ${new URL(world.url).pathname.slice(1)} set default_transaction_read_only = on`,
  )
  door.suspend()
  door.resume()
  const said = (): string[] => warnings.filter((line) => line.startsWith('Lost the LISTEN'))
  await until(() => delivery.notifier.lastError?.message.includes('read-only'))
  const [before, came] = [said().length, door.accepted()]
  await pass(65_000)
  expect(door.accepted()).toBeGreaterThan(came + 30)
  expect(said().length).toBeGreaterThan(before)
  // a session can also end for another reason, which has a warning of its own
  expect(said().length).toBeLessThanOrEqual(before + 3)
}, 180_000)
