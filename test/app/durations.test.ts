import { expect, it } from 'vitest'
import { days, hours, minutes, seconds } from '../../src/app/entries/node-app.ts'

it('durations are whole milliseconds, also for fractions', () => {
  expect([seconds(2), minutes(2), hours(2), days(2)]).toEqual([2_000, 120_000, 7_200_000, 172_800_000])
  expect([seconds(1.1), hours(1.1), days(0.7), days(1 / 7)]).toEqual([
    1_100, 3_960_000, 60_480_000, 12_342_857,
  ])
})
