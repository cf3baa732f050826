import type { DrivenPlatform } from '../../../runtime/edge/support/driven-platform.ts'
import { numbered } from '../../../runtime/edge/support/use-platform.ts'

/**
 * Makes the endpoint of a webhook ask for a pause, and returns about 28 seconds before its end. The refused events have the data -1
 * and keys of their own, and their retries are an hour away. The endpoint accepts all later requests.
 */
export async function beginPause(platform: DrivenPlatform, tenant: string | undefined): Promise<void> {
  platform.endpoints.answer = () => ({ status: 429, headers: { 'retry-after': '3600' } })
  await platform.publish(numbered(23, (n) => ({ data: -1, key: `refused ${n}`, tenant })))
  // the 24th refusal begins a slowdown, with a gap of half this time
  await platform.advance(58_000)
  await platform.publish([{ data: -1, key: 'refused', tenant }])
  await platform.advance(1_000)
  platform.endpoints.answer = () => ({})
}
