import { beforeAll, describe, expect, it } from 'vitest'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { timeOf } from '../../../src/server/http/time-of.ts'
import { tickSchedules } from '../../../src/work/schedules/tick-schedules.ts'
import { loadCalendar, nextBoundary, validateTiming } from '../../../src/work/schedules/timing.ts'
import { storedTargetUrl } from '../../../src/webhooks/sending/targets/target-url.ts'
import { appWith, rootKey } from '../../app/support/apps.ts'
import { useSql } from '../../events/table-changes/support.ts'

beforeAll(loadCalendar)
const world = useSql()
/** A Thursday. */
const now = new Date('2026-01-15T12:00:00Z')

describe('a cron', () => {
  it.each([
    ['0 12 * * ? *', '0 12 * * *', '16T12:00'],
    ['cron(0 18 ? * 2-6 *)', '0 18 * * 1-5', '15T18:00'],
    ['0 9 ? * 1#3 *', '0 9 * * 0#3', '18T09:00'],
    ['0 9 ? * 6L *', '0 9 * * 5L', '30T09:00'],
    ['0 15 10 ? * MON *', '0 15 10 * * MON', '19T10:15'],
    ['0 0 13 * * ?', '0 0 13 * * ?', '15T13:00'],
    ['0/5 * * * *', '0-59/5 * * * *', '15T12:05'],
    ['0 0 1/10 1/1 * ?', '0 0 1-23/10 1-31/1 * ?', '15T21:00'],
    ['"0\u00a09 * January Monday-Friday"\r\n', '0 9 * Jan Mon-Fri', '16T09:00'],
  ])('%j is stored as %s', (cron, stored, next) => {
    const timing = validateTiming({ cron }, now)
    expect([timing.cron, nextBoundary(timing, now)]).toEqual([stored, new Date(`2026-01-${next}Z`)])
    expect(validateTiming(timing, now)).toEqual(timing)
  })

  it.each([
    ['0 0 12 ? * 2', 'UTC', 'ambiguous weekday'],
    ['0 12 * * ? 2027', 'UTC', 'some years'],
    ['0 12 ? * 0 *', 'UTC', 'has the weekday 0'],
    ['TZ=Europe/Berlin 0 12 * * *', 'UTC', 'use timeZone'],
    ['rate(5 minutes)', 'UTC', 'use everyMs'],
    ['0 12 * * *', 'BST', '"BST" is ambiguous'],
    ['0 12 * * *', 'est', '"est" is ambiguous'],
  ])('%s in %s is refused by name', (cron, timeZone, why) => {
    expect(() => validateTiming({ cron, timeZone }, now)).toThrow(why)
  })

  it('that is stored goes on firing although it is ambiguous, but is refused when it is put again', async () => {
    const schedule = { target: { kind: 'queue', name: 'q' }, data: 1 } as const
    const earlier = { cron: '0 0 12 ? * 2', timeZone: 'IST' }
    await world.store.schedules.put('old', { ...schedule, cron: '@daily' })
    await world.run(
      'update millrace.schedules set cron = $1, time_zone = $2, next_at = now() - make_interval(days => 8)',
      Object.values(earlier),
    )
    await expect(world.store.schedules.put('old', { ...schedule, ...earlier })).rejects.toThrow('ambiguous')
    await tickSchedules(world.store.db, createSystemPorts())
    const { nextAt, ...stored } = await world.store.schedules.get('old')
    expect(stored).toMatchObject({ ...earlier, failures: 0 })
    expect(nextAt!.getTime()).toBeGreaterThan(Date.now())
    expect(await world.store.queue('q').stats()).toMatchObject({ ready: 1 })
  })

  it('shows its next times when it is put', async () => {
    const body = JSON.stringify({
      target: { kind: 'queue', name: 'q' },
      data: 1,
      cron: '0 12 * * ? *',
      timeZone: ' Asia/Hong Kong',
    })
    const headers = { authorization: `Bearer ${rootKey}`, 'content-type': 'application/json' }
    const app = appWith({ DATABASE_URL: world.url, MILLRACE_ROOT_KEY: rootKey })
    const answer = await app.fetch(
      new Request('http://app.test/millrace/v1/schedules/new', { method: 'PUT', headers, body }),
    )
    const { nextAt, nextTimes } = await answer.json()
    expect(nextAt).toMatch(/T04:00:00/)
    expect(nextTimes.map((time) => (Date.parse(time) - Date.parse(nextAt)) / 86_400_000)).toEqual([0, 1, 2])
  })
})

describe('a time', () => {
  it.each([
    '2026-01-15 12:00:00+00',
    '2026-01-15t12:00z\n',
    '2026-01-15 17:30:00.000000 +0530',
    '2026-01-15 12:00:00 UTC',
  ])('can be written as %j', (text) => expect(timeOf('at', text)).toEqual(now))

  it.each([
    ['2026-02-30T12:00:00Z', 'there is no day 2026-02-30'],
    ['2026-01-15', 'zone is missing'],
    ['2026-01-15T12:00:00', 'zone is missing'],
    ['2026-01-15 12:00 CST', 'an offset'],
    ['2026-01-15T12:00:00 01:00', '%2B'],
  ])('%s is refused by name', (text, why) => expect(() => timeOf('at', text)).toThrow(why))
})

it('a pasted URL with an umlaut is accepted, however often', () => {
  const stored = Array.from({ length: 20_000 }, () =>
    storedTargetUrl(' https://bücher.example.com/hook\r\n', {}),
  )
  expect([...new Set(stored)]).toEqual(['https://xn--bcher-kva.example.com/hook'])
})
