import type { IncomingMessage } from 'node:http'
import { parseUrl, percentDecoded } from '../../base/errors/parse-url.ts'
import { unlessThrown } from '../../base/errors/unless-thrown.ts'

/** A parsed `POST /sql`. */
export interface SqlRequest {
  user: string
  password: string
  database: string
  /** The `options` of the connection string, such as `-c statement_timeout=1s`. */
  startupOptions: string | undefined
  statements: Statement[]
  /** Whether the statements are a batch, which runs in one transaction and returns `results`. */
  batch: boolean
  /** The statement that begins the batch's transaction. */
  begin: string
  /** Return values as Postgres prints them, instead of numbers, booleans and JSON. */
  rawText: boolean
}

/** One statement with its parameters. */
export interface Statement {
  query: string
  params: unknown[]
  /** Return rows as arrays instead of objects. */
  arrayMode: boolean
}

/** A request that can't be understood or answered. The client gets the message. */
export class BadSqlRequest extends Error {
  override readonly name = 'BadSqlRequest'
  readonly status: number
  constructor(message: string, status: number = 400) {
    super(message)
    this.status = status
  }
}

/** Neon's limit on requests, and on responses. */
export const MAX_BODY_BYTES: number = 64 * 1024 * 1024

const ISOLATION_LEVELS = new Map([
  ['ReadUncommitted', 'READ UNCOMMITTED'],
  ['ReadCommitted', 'READ COMMITTED'],
  ['RepeatableRead', 'REPEATABLE READ'],
  ['Serializable', 'SERIALIZABLE'],
])

/**
 * Reads a request in Neon's HTTP query protocol.
 *
 * @throws BadSqlRequest
 */
export async function readSqlRequest(request: IncomingMessage): Promise<SqlRequest> {
  if (request.headers.authorization !== undefined) {
    throw new BadSqlRequest('This gateway takes no auth tokens: put the password into the connection string')
  }
  const connection = readConnectionString(request.headers['neon-connection-string']?.toString())
  const body = await readJson(request)
  const batch = 'queries' in body
  const asArrays = isTrue(request, 'neon-array-mode')
  return {
    ...connection,
    statements: batch ? readBatch(body.queries, asArrays) : [readStatement(body, 'the body', asArrays)],
    batch,
    begin: readBegin(request),
    rawText: isTrue(request, 'neon-raw-text-output'),
  }
}

type Connection = Pick<SqlRequest, 'user' | 'password' | 'database' | 'startupOptions'>

function readConnectionString(value: string | undefined): Connection {
  if (value === undefined) throw new BadSqlRequest('The header Neon-Connection-String is missing')
  const url = parseUrl(value)
  if (url === undefined || !/^postgres(ql)?:$/.test(url.protocol)) {
    // without the value, which contains a password
    throw new BadSqlRequest('The header Neon-Connection-String is not a postgres:// URL')
  }
  const user = decode(url.username)
  if (user === '') throw new BadSqlRequest('The connection string names no user')
  return {
    user,
    password: decode(url.password),
    database: decode(url.pathname.slice(1)) || user,
    startupOptions: url.searchParams.get('options') ?? undefined,
  }
}

function decode(part: string): string {
  const decoded = percentDecoded(part)
  if (decoded === undefined) throw new BadSqlRequest('The connection string has a malformed percent escape')
  return decoded
}

async function readJson(request: IncomingMessage): Promise<object> {
  const chunks: Buffer[] = []
  let size = 0
  for await (const chunk of request as AsyncIterable<Buffer>) {
    size += chunk.length
    if (size > MAX_BODY_BYTES)
      throw new BadSqlRequest(`The request body is over ${MAX_BODY_BYTES} bytes`, 413)
    chunks.push(chunk)
  }
  const parsed = unlessThrown((): unknown => JSON.parse(Buffer.concat(chunks).toString('utf8')))
  if (parsed === undefined) throw new BadSqlRequest('The body is not JSON')
  if (typeof parsed !== 'object' || parsed === null) throw new BadSqlRequest('The body is not a JSON object')
  return parsed
}

function readBatch(queries: unknown, asArrays: boolean): Statement[] {
  if (!Array.isArray(queries)) throw new BadSqlRequest('"queries" is not an array')
  return queries.map((query, index) => readStatement(query, `queries[${index}]`, asArrays))
}

function readStatement(value: unknown, where: string, asArrays: boolean): Statement {
  const { query, params = [], arrayMode } = (value ?? {}) as Record<string, unknown>
  if (typeof query !== 'string') throw new BadSqlRequest(`"query" is missing in ${where}, or not a string`)
  if (!Array.isArray(params)) throw new BadSqlRequest(`"params" in ${where} is not an array`)
  return { query, params, arrayMode: typeof arrayMode === 'boolean' ? arrayMode : asArrays }
}

function readBegin(request: IncomingMessage): string {
  const parts = ['BEGIN']
  const isolation = request.headers['neon-batch-isolation-level']?.toString()
  if (isolation !== undefined) {
    const level = ISOLATION_LEVELS.get(isolation)
    if (level === undefined)
      throw new BadSqlRequest(
        `Neon-Batch-Isolation-Level is none of ${[...ISOLATION_LEVELS.keys()].join(', ')}`,
      )
    parts.push(`ISOLATION LEVEL ${level}`)
  }
  if (isTrue(request, 'neon-batch-read-only')) parts.push('READ ONLY')
  if (isTrue(request, 'neon-batch-deferrable')) parts.push('DEFERRABLE')
  return parts.join(' ')
}

/** Neon's proxy treats every other value like a missing header. */
function isTrue(request: IncomingMessage, name: string): boolean {
  return request.headers[name] === 'true'
}
