import { spawn } from 'node:child_process'
import { text } from 'node:stream/consumers'
import type { SendRequest, SendResult } from '../../../src/webhooks/sending/sender.ts'
import { isInstalled } from '../../support/installed.ts'

export const hasCurl = isInstalled('curl')

/** The final status that curl has seen, even if it then reports an error. null: none. */
export async function statusByCurl(request: SendRequest, ...options: string[]): Promise<number | null> {
  const headers = Object.entries(request.headers).flatMap(([name, value]) => ['-H', `${name}: ${value}`])
  const child = spawn('curl', [
    ...['--disable', '--silent', '--insecure', '--noproxy', '*', '--max-time', `${request.timeoutMs / 1000}`],
    ...['--data-binary', '@-', '--output', '/dev/null', '--write-out', '%{http_code}'],
    ...headers,
    ...options,
    request.url,
  ])
  child.stdin.end(request.body)
  const status = Number(await text(child.stdout))
  return status >= 200 ? status : null
}

/** The same of a sender's result. */
export function statusOf(result: SendResult): number | null {
  return result.kind === 'answer' ? result.status : null
}
