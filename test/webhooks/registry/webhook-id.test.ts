import { expect, it } from 'vitest'
import { webhookIdOf } from '../../../src/webhooks/registry/webhook-id.ts'

it("derives the ids under which 0.9.0 has stored agents' subscriptions", async () => {
  const hash = 'ab'.repeat(32)
  expect(await webhookIdOf(hash, 'acme')).toBe('wh_aL7IGYbjpueh4DmidzWC')
  expect(await webhookIdOf(hash, null)).toBe('wh_pueh4DmidzWCSyuJy4lg')
})
