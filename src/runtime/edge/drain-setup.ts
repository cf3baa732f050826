import { ringApp } from '../doorbell/ring-app.ts'
import type { Resources } from '../host/resources.ts'
import type { Deployment } from '../../work/jobs/deployment.ts'
import type { Environment } from '../../admin/settings/settings.ts'
import { createTokens, type Tokens } from '../../webhooks/engine/attempt/authenticate.ts'
import { limitsOf, type Limits, type PlatformLimits } from './limits.ts'
import { wakeQueueOf, type WakeQueue } from './wake-queue.ts'

/** What drains need beside the resources: the limits of their platform, and the ways to start another invocation. */
export interface DrainSetup extends Resources {
  limits: Limits
  /** Undefined: there is none, so what is due later waits for the cron. */
  queue: WakeQueue | undefined
  /** Starts another invocation without a queue; undefined: the app doesn't know its address. */
  ringItself: (() => Promise<void>) | undefined
  /** Whose jobs its drains run. Default: none. */
  deployment?: (() => Promise<Deployment>) | undefined
  /** The OAuth 2 tokens of endpoints, which outlast a drain. */
  tokens: Tokens
}

/** The options of {@link drainSetupOf}. */
export interface DrainSetupOptions extends Pick<DrainSetup, 'deployment'> {
  limits?: PlatformLimits | undefined
}

/** @throws INVALID_INPUT, INVALID_SETTING for a limit */
export function drainSetupOf(
  resources: Resources,
  env: Environment,
  { limits, deployment }: DrainSetupOptions,
): DrainSetup {
  const { settings, ports } = resources
  const { publicUrl, rootKey } = settings
  const canRing = publicUrl !== null && rootKey !== null
  return {
    ...{ ...resources, deployment, tokens: createTokens() },
    limits: limitsOf(env, settings, limits),
    queue: wakeQueueOf(env),
    ringItself: canRing ? () => ringApp(publicUrl, rootKey, ports) : undefined,
  }
}
