import type { Activity, ActivitySpan } from '../base/api/activity.ts'
import type { CurrentFailure } from '../base/api/failure.ts'
import type { Overview } from '../base/api/overview.ts'
import type { ListedWorker, UnattendedJob } from '../base/api/worker.ts'
import { jsonOf, type Send } from './request.ts'
import type { CallOptions } from './types.ts'

export async function getOverview(send: Send, { signal }: CallOptions = {}): Promise<Overview> {
  return jsonOf(await send({ path: '/v1/overview', signal }))
}

export async function getWorkers(send: Send, { signal }: CallOptions = {}): Promise<ListedWorker[]> {
  return jsonOf<{ workers: ListedWorker[] }>(await send({ path: '/v1/workers', signal })).workers
}

export async function getUnattendedJobs(send: Send, { signal }: CallOptions = {}): Promise<UnattendedJob[]> {
  return jsonOf<{ unattendedJobs: UnattendedJob[] }>(await send({ path: '/v1/workers', signal }))
    .unattendedJobs
}

export async function getActivity(
  send: Send,
  span: ActivitySpan,
  { signal }: CallOptions = {},
): Promise<Activity> {
  return jsonOf(await send({ path: '/v1/activity', query: { span }, signal }))
}

/** @param path of a webhook or a queue */
export async function getFailure(
  send: Send,
  path: string,
  { signal }: CallOptions = {},
): Promise<CurrentFailure | null> {
  return jsonOf<{ failure: CurrentFailure | null }>(await send({ path: `${path}/failure`, signal })).failure
}
