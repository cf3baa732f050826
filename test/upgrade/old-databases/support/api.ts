import { setTimeout } from 'node:timers/promises'
import { encryptionKey } from '../../../support/encryption.ts'

/** The settings of every server in these tests. The secrets in the fixtures are encrypted with this key. */
export const serverEnv = {
  MILLRACE_ROOT_KEY: 'root-key-of-the-format-fixtures',
  MILLRACE_ENCRYPTION_KEY: 'encryption-key-of-the-format-fixtures',
  // for what a test stores through the library
  MILLRACE_PREVIOUS_ENCRYPTION_KEYS: encryptionKey,
  MILLRACE_ALLOW_INSECURE_TARGETS: '1',
}

/** Sends a request such as `GET /streams`, and throws unless it succeeds. A body that is text is sent as it is. */
export type Api = <Answer>(
  request: string,
  body?: unknown,
  headers?: Record<string, string>,
) => Promise<Answer>

/** Plain HTTP, which every release speaks, whatever today's client expects. */
export function apiAt(port: number): Api {
  return async (request, body, headers) => {
    const [method, path] = request.split(' ')
    const response = await fetch(`http://127.0.0.1:${port}/v1${path}`, {
      method,
      headers: {
        authorization: `Bearer ${serverEnv.MILLRACE_ROOT_KEY}`,
        'content-type': 'application/json',
        ...headers,
      },
      body: typeof body === 'string' ? body : JSON.stringify(body),
    })
    const text = await response.text()
    if (!response.ok) throw new Error(`${request}: ${text}`)
    return JSON.parse(text || 'null')
  }
}

/** Repeats a request until its answer passes a check, and returns that answer. */
export async function until<Answer>(
  api: Api,
  request: string,
  isDone: (answer: Answer) => boolean,
): Promise<Answer> {
  const deadline = performance.now() + 60_000
  for (;;) {
    const answer = await api<Answer>(request)
    if (isDone(answer)) return answer
    if (performance.now() > deadline) throw new Error(`${request}: ${JSON.stringify(answer)}`)
    await setTimeout(25)
  }
}

/** Waits until the server has stored these numbers for a webhook. */
export async function untilStored(api: Api, id: string, wanted: Record<string, number>): Promise<void> {
  await until<Record<string, unknown>>(api, `GET /webhooks/${id}`, (webhook) =>
    Object.entries(wanted).every(([name, value]) => webhook[name] === value),
  )
}
