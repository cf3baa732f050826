import type { DrivenPlatform } from '../../../runtime/edge/support/driven-platform.ts'
import { numbered } from '../../../runtime/edge/support/use-platform.ts'

/**
 * Makes the endpoint of a webhook ask for a pause, and returns about 40 seconds before its end. The refused events have the data -1
 * and keys of their own, and their retries are an hour away. The endpoint accepts all later requests.
 */
export async function beginPause(platform: DrivenPlatform, tenant: string | undefined): Promise<void> {
  platform.endpoints.answer = () => ({ status: 429, headers: { 'retry-after': '3600' } })
  await platform.publish(numbered(10, (n) => ({ data: -1, key: `refused ${n}`, tenant })))
  // a long `Retry-After` is only believed after 12 seconds of refusals
  await platform.advance(13_000)
  await platform.publish([{ data: -1, key: 'refused', tenant }])
  await platform.advance(7_000)
  platform.endpoints.answer = () => ({})
}
