import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { RequestError } from '@hono/node-server'
import type { Hono } from 'hono'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { ofStartHttp } from '../../base/errors/known-options.ts'
import { assertArguments } from '../../base/errors/unknown-options.ts'
import { isForeignRequest } from '../../postgres/gateway/foreign-request.ts'
import type { GatewayRoutes } from '../../postgres/gateway/neon-gateway.ts'
import { asMillraceError, problemResponse } from '../../server/http/problem.ts'
import { memoryBytes } from './memory-bytes.ts'
import { limitUnread } from './unread-answers.ts'
import { drainingListener } from './unread-bodies.ts'
import { takeTurns } from './upload-turns.ts'

/** A running server. */
export interface RunningHttp {
  port: number
  /** Also serves a gateway for Neon's driver, until the server stops. */
  addGateway(gateway: GatewayRoutes): void
  /**
   * Accepts no new connections and closes idle ones. Busy ones close after their response, or after `withinMs` at
   * the latest.
   */
  stop(options: { withinMs: number }): Promise<void>
}

/** The address a server listens on. */
export interface Address {
  port: number
  hostname: string
  /** The setting with the port, for messages. Default: `PORT`. */
  setting?: string
  /**
   * Reject requests from other websites' pages, for a server that is only used on this machine. Default: false.
   */
  localOnly?: boolean
}

/**
 * A load balancer answers 502 if we close a connection just as it reuses it, so it has to close first. Cloudflare keeps one
 * the longest, for 900 s.
 */
const silentMs = 920_000
const stalledMs = 6_000
/**
 * Node would announce a `keepAliveTimeout`, and `fetch` would then trust a connection for ten minutes, even in a function that
 * was frozen meanwhile. TCP keepalives find the clients that have vanished.
 */
const serverOptions = { keepAliveTimeout: 0, keepAlive: true, keepAliveInitialDelay: 60_000 }

/**
 * Serves the app.
 *
 * @throws INVALID_SETTING if the port is in use or not allowed
 */
export function startHttp(app: Pick<Hono, 'fetch'>, address: Address): Promise<RunningHttp> {
  assertArguments(ofStartHttp, [app, address])
  const { port, hostname } = address
  const maxBytes = memoryBytes() / 16
  const { fetch } = takeTurns(address.localOnly === true ? refuseForeign(app) : app, maxBytes)
  const listener = drainingListener(fetch, { hostname, errorHandler: answerUnread })
  let gateway: GatewayRoutes | undefined
  return new Promise((resolve, reject) => {
    const server = createServer(serverOptions, (request, response) => {
      response.once('finish', () => limitStall(request))
      const answered = !isForeignRequest(request.headers) && gateway?.answer(request, response)
      if (answered !== true) listener(request, response)
    })
    server.timeout = silentMs
    const answers = trackAnswers(server)
    limitUnread(server, maxBytes)
    server.once('error', (error: NodeJS.ErrnoException) => reject(listenError(error, address)))
    server.listen(port, hostname, () => {
      const { port } = server.address() as AddressInfo
      resolve({
        port,
        addGateway(added) {
          gateway = added
          server.on('upgrade', added.upgrade)
        },
        async stop({ withinMs }) {
          gateway?.hangUp()
          await stopServer(server, answers, withinMs)
          await gateway?.close()
        },
      })
    })
  })
}

/** A connection that still owes the body of an answered request isn't idle, so a stop would wait for it. */
function limitStall(request: IncomingMessage): void {
  if (request.complete || request.destroyed) return
  const { socket } = request
  socket.setTimeout(stalledMs)
  request.once('end', () => socket.setTimeout(silentMs))
}

/**
 * Responds to a request that couldn't be passed to the app, for example because its `Host` header is invalid.
 */
function answerUnread(error: unknown): Response {
  if (!(error instanceof RequestError)) return problemResponse(asMillraceError(error))
  return problemResponse(
    new MillraceError('BAD_REQUEST', `the request has no valid address: ${error.message}`),
  )
}

function refuseForeign(app: Pick<Hono, 'fetch'>): Pick<Hono, 'fetch'> {
  return {
    fetch(request, ...rest) {
      const [host, origin] = [request.headers.get('host'), request.headers.get('origin')]
      if (!isForeignRequest({ host, origin })) return app.fetch(request, ...rest)
      return problemResponse(
        new MillraceError('FORBIDDEN', 'this server only accepts requests from its own machine'),
      )
    },
  }
}

function listenError(error: NodeJS.ErrnoException, { port, setting = 'PORT' }: Address): MillraceError {
  const problem =
    error.code === 'EADDRINUSE'
      ? `port ${port} is already in use, maybe by another Millrace: stop it, or choose another with ${setting}=${port === 65_535 ? port - 1 : port + 1}`
      : `port ${port} cannot be used: ${error.message}`
  return new MillraceError('INVALID_SETTING', problem, { details: { setting }, cause: error })
}

/** The responses in progress. */
interface Answers {
  /** Makes each response the last one on its connection. */
  beLast(onEach: () => void): void
}

/** Without `connection: close`, a client could keep using its connection and delay the shutdown. */
function trackAnswers(server: Server): Answers {
  const open = new Set<ServerResponse>()
  let stopping: (() => void) | undefined
  const sayClose = (answer: ServerResponse): void => {
    if (!answer.headersSent) answer.setHeader('connection', 'close')
  }
  // before the app's own listener, which may respond at once
  server.prependListener('request', (_request: IncomingMessage, answer: ServerResponse) => {
    open.add(answer)
    if (stopping !== undefined) sayClose(answer)
    answer.once('close', () => {
      open.delete(answer)
      stopping?.()
    })
  })
  return {
    beLast(onEach) {
      stopping = onEach
      for (const answer of open) sayClose(answer)
    },
  }
}

async function stopServer(server: Server, answers: Answers, withinMs: number): Promise<void> {
  const closed = new Promise<void>((resolve) => void server.close(() => resolve()))
  // responses whose headers were already sent can't include `close`
  answers.beLast(() => server.closeIdleConnections())
  server.closeIdleConnections()
  const timer = setTimeout(() => server.closeAllConnections(), withinMs)
  await closed
  clearTimeout(timer)
}
