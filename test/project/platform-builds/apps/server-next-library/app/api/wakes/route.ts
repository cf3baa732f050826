// Delivers what has become due. Only the queue can call this route.
import { edge, env, wakeQueue } from '@/lib/edge'

export const maxDuration = 300

async function drain(wake: unknown): Promise<void> {
  await edge.drainWakes(env, [wake], 290_000)
}

// The client extends the timeout while the drain runs. If the function is killed, the wake comes again after it.
export const POST = (request: Request): Promise<Response> =>
  wakeQueue().handleCallback(drain, { visibilityTimeoutSeconds: 60 })(request)
