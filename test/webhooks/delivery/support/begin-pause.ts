import type { DrivenPlatform } from '../../../runtime/edge/support/driven-platform.ts'

/**
 * Makes the endpoint of a webhook ask for a pause, and returns about 50 seconds before its end. The refused event has the data -1
 * and the key `refused`, and its retry is an hour away. The endpoint accepts all later requests.
 */
export async function beginPause(platform: DrivenPlatform, tenant: string | undefined): Promise<void> {
  platform.endpoints.answer = () => ({ status: 429, headers: { 'retry-after': '3600' } })
  await platform.publish([{ data: -1, key: 'refused', tenant }])
  await platform.advance(10_000)
  platform.endpoints.answer = () => ({})
}
