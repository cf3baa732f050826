// What the hosts of long-lived processes need, so that they neither stop an idle app nor cut off its jobs.
import { neonFreePlan, sleepAdvice } from '../../../admin/findings/sleep-findings.ts'
import { usesNeon } from '../database-client.ts'
import { readConfig } from '../edits/config-file.ts'
import type { Project } from '../project.ts'

interface FlyService {
  auto_stop_machines?: boolean | string
  min_machines_running?: number
}

interface FlyConfig {
  kill_signal?: string
  /** Seconds, or a duration such as `1m30s`. */
  kill_timeout?: number | string
  http_service?: FlyService
  services?: FlyService[]
}

const flyFile = 'fly.toml'
/** Running jobs get 8 seconds, and closing takes up to 1.5 more. */
const stopSeconds = 10

/** Checks Fly's configuration, and returns the steps for what can't be checked. */
export function serverSteps(project: Project): string[] {
  const { draft } = project
  const fly = draft.exists(flyFile) ? readConfig<FlyConfig>(draft, flyFile) : undefined
  if (fly !== undefined) draft.left.push(...flyProblems(fly).map((problem) => `In ${flyFile}, ${problem}.`))
  const finish = ['railway.json', 'railway.toml'].some(draft.exists)
    ? `On Railway, set RAILWAY_DEPLOYMENT_DRAINING_SECONDS=${stopSeconds}, so that running jobs can finish at a deploy.`
    : `Have your host keep an idle app running, and give it ${stopSeconds} seconds to stop, so that running jobs can finish.`
  const neon = `A server keeps a Neon database awake: ${sleepAdvice}.\n${neonFreePlan}.`
  return [...(fly === undefined ? [finish] : []), ...(usesNeon(project) ? [neon] : [])]
}

function flyProblems(fly: FlyConfig): string[] {
  const { kill_signal: signal = 'SIGINT', kill_timeout: timeout = 5, http_service: http = {}, services } = fly
  return [
    stopsAll(http) && keepRunning('[http_service]'),
    Array.isArray(services) && services.some(stopsAll) && keepRunning('[[services]]'),
    secondsOf(timeout) < stopSeconds &&
      `set kill_timeout = ${stopSeconds}, above the first table. With less, a deploy cuts off running jobs`,
    !['SIGINT', 'SIGTERM'].includes(signal) && 'set kill_signal = "SIGTERM", so that running jobs can finish',
  ].filter((problem) => typeof problem === 'string')
}

function stopsAll({
  auto_stop_machines: stops = false,
  min_machines_running: least = 0,
}: FlyService): boolean {
  return stops !== false && stops !== 'off' && least < 1
}

function keepRunning(table: string): string {
  return `set min_machines_running = 1 in ${table}. Otherwise, Fly stops the app minutes after its last request, and jobs, retries and crons wait for a visitor`
}

/** A duration with minutes is long enough. */
function secondsOf(timeout: number | string): number {
  return /^[1-9]\d*m(?!s)/.test(String(timeout)) ? 60 : Number(String(timeout).replace(/^0m|s$/g, '')) || 0
}
