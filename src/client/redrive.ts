import type { RedriveProgress, RedriveRange } from '../base/api/redrive.ts'
import type { CallOptions } from './types.ts'

/** Options of a webhook's redrive. */
export interface WebhookRedriveOptions extends RedriveRange, CallOptions {
  /** Called before the first dead letter is queued, and after each request. */
  onProgress?: ((progress: RedriveProgress) => void) | undefined
}

const limit = 5_000

/** Sends the dead letters of a webhook again, with short requests. Returns how many. */
export async function redriveInSteps(
  post: (body: object) => Promise<RedriveProgress>,
  onProgress: WebhookRedriveOptions['onProgress'],
): Promise<number> {
  // this changes nothing, so the caller knows `until` before an answer that matters can get lost
  let step = await post({ limit: 0 })
  for (let redriven = 0; ; redriven += step.redriven) {
    onProgress?.({ ...step, redriven })
    if (step.remaining === 0) return redriven
    step = await post({ until: step.until, limit })
  }
}
