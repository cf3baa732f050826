// The worker that is deployed. After a change of a secret, Cloudflare can keep its isolate, and only pass other bindings.
import * as platform from 'cloudflare:workers'
import edge from '../../../../workers/edge.ts'
import type { Environment } from '../../../../src/admin/settings/settings.ts'
import type { Invocation } from '../../../../src/runtime/edge/create-edge.ts'

const { withEnv } = platform as unknown as { withEnv<T>(env: Environment, run: () => T): T }

/** The header `new-root-key` stands for that change. */
export default {
  fetch(request: Request, env: Environment, invocation: Invocation): Promise<Response> {
    const key = request.headers.get('new-root-key')
    if (key === null) return edge.fetch(request, env, invocation)
    const changed = { ...env, MILLRACE_ROOT_KEY: key }
    return withEnv(changed, () => edge.fetch(request, changed, invocation))
  },
}
