// Teams copy this page into their own documentation, so a stale number would outlive a fix of the manual.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { webhookSettings } from '../../../src/base/api/webhook.ts'
import { defaultJitterPercent, defaultScheduleMs } from '../../../src/webhooks/engine/attempt/retry-policy.ts'
import { defaultOverlapMs } from '../../../src/webhooks/registry/rotate-secret.ts'
import { root } from './support/code-blocks.ts'

const read = (path: string): string => readFileSync(join(root, path), 'utf8')
const copied = read('docs/webhooks/for-customers.md').split('\n---\n')[1]!
const unitMs: Record<string, number> = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 }

/** The durations in the first group of a pattern, such as `5 min` or `2 hours`, in milliseconds. */
function durationsOf(text: string, pattern: RegExp): number[] {
  const passage = pattern.exec(text)?.[1] ?? ''
  return Array.from(passage.matchAll(/(\d+) ([smhd])/g), ([, count, unit]) => Number(count) * unitMs[unit!]!)
}

it('the page for customers and the guide to retries have the default schedule', () => {
  expect([0, ...durationsOf(copied, /The waits between them are ([^.]+)/)]).toEqual(defaultScheduleMs)
  expect(durationsOf(read('docs/webhooks/retries.md'), /^\| delay (.+)/m)).toEqual(defaultScheduleMs)
  const days = Math.round(defaultScheduleMs.reduce((sum, ms) => sum + ms) / unitMs.d!)
  expect(copied).toContain(`${webhookSettings.maxAttempts.default} attempts over about ${days} days`)
  expect(copied).toContain(`up to ${defaultJitterPercent}% longer`)
})

it.each([
  ['timeout', /2xx status within ([^,]+)/, webhookSettings.timeoutMs.default],
  ['time until an endpoint is disabled', /has failed for ([^.]+)/, webhookSettings.disableAfterMs.default],
  ['overlap of two secrets', /keeps working for ([^.]+)/, defaultOverlapMs],
])('the page for customers has the default %s', (_name, pattern, ms) => {
  expect(durationsOf(copied, pattern)).toEqual([ms])
})

it('the text for customers has none of our words, and no link into the manual', () => {
  expect(copied).not.toMatch(/millrace|stream|offset|tenant|dead letter|redrive|forwarder/i)
  expect(copied).not.toMatch(/\]\((?!https:)/)
})

it('the text for customers only names buttons that the portal has', () => {
  const texts = read('console/src/portal/texts/en.ts') + read('console/src/parts/health-words.ts')
  const buttons = Array.from(copied.matchAll(/\*\*(.+?)\*\*/g), ([, name]) => name!)
  expect(buttons).not.toEqual([])
  expect(buttons.filter((name) => !texts.includes(`'${name}'`))).toEqual([])
})
