import type { CurrentFailure } from '../base/api/failure.ts'
import { jsonOf, type Send } from './request.ts'
import type { CallOptions } from './types.ts'

/** @param path of a webhook or a queue */
export async function getFailure(
  send: Send,
  path: string,
  { signal }: CallOptions = {},
): Promise<CurrentFailure | null> {
  return jsonOf<{ failure: CurrentFailure | null }>(await send({ path: `${path}/failure`, signal })).failure
}
