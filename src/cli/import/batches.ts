// How many endpoints travel together: through the command, and in a request.
import { maxImported, type ImportedEndpoint, type ImportResult } from '../../base/api/webhook-import.ts'
import { isMillraceError } from '../../base/errors/millrace-error.ts'
import type { Call } from '../server-command.ts'
import type { Line } from './lines.ts'

/** Below the server's limit of 1 MiB. A single longer endpoint is sent alone, and the server decides. */
const maxBytes = 900 * 1024

/** Groups lines. */
export async function* inParts(lines: AsyncIterable<Line>): AsyncGenerator<Line[], void, undefined> {
  let [part, start]: [Line[], number] = [[], 0]
  for await (const line of lines) {
    part.push(line)
    if (part.length < maxImported && line.end - start < maxBytes) continue
    yield part
    ;[part, start] = [[], line.end]
  }
  if (part.length > 0) yield part
}

interface Batch {
  endpoints: ImportedEndpoint[]
  bytes: number
  results: Promise<ImportResult[]>
}

/** Returns a function that imports an endpoint. Those of one turn of the event loop share requests. */
export function createBatcher(
  call: Call<{ dryRun?: boolean }>,
  stream: string,
): (endpoint: ImportedEndpoint) => Promise<ImportResult> {
  let open: Batch | undefined
  function begin(): Batch {
    const endpoints: ImportedEndpoint[] = []
    const results = new Promise((resolve) => setImmediate(resolve)).then(() => {
      if (open?.endpoints === endpoints) open = undefined
      return send(call, stream, endpoints)
    })
    return { endpoints, bytes: 0, results }
  }
  return async (endpoint) => {
    const bytes = Buffer.byteLength(JSON.stringify(endpoint)) + 1
    if (open === undefined || open.endpoints.length === maxImported || open.bytes + bytes > maxBytes)
      open = begin()
    open.bytes += bytes
    const at = open.endpoints.push(endpoint) - 1
    return (await open.results)[at]!
  }
}

async function send(
  { client, asUser, flags }: Call<{ dryRun?: boolean }>,
  stream: string,
  endpoints: ImportedEndpoint[],
): Promise<ImportResult[]> {
  const request = (): Promise<ImportResult[]> =>
    client.webhooks.import(stream, endpoints, { ...asUser, dryRun: flags.dryRun })
  try {
    // an idle connection may have expired while the file was read, and a repeat creates nothing twice
    return await request().catch((error: unknown) => {
      if (isMillraceError(error) && error.retryable) return request()
      throw error
    })
  } catch (error) {
    if (!isMillraceError(error)) throw error
    const { code, message, details } = error
    if (code === 'BODY_TOO_LARGE' && endpoints.length === 1)
      return [{ result: 'failed', error: { code, message, details } }]
    throw error
  }
}
