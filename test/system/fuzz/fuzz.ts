import { createClient } from 'millrace/client'
import type { OpenApi } from '../../../src/server/http/openapi/document.ts'
import { buildProgram } from '../../support/build-program.ts'
import { startMillraceProcess, type MillraceProcess } from '../../support/millrace-process.ts'
import { createRandom } from '../../support/random.ts'
import { startReceiver } from '../../support/receiver.ts'
import { createFaultBook, curlOf, type Fault } from './fault-book.ts'
import { makeOthers, makeWebhooks } from './make-others.ts'
import type { FuzzRequest } from './make-request.ts'
import { operationsOf, runSession, sessionLength } from './run-sessions.ts'
import { createSender, type Answer } from './send-request.ts'

/** What {@link fuzz} takes. */
export interface FuzzOptions {
  /** A migrated database of its own. */
  databaseUrl: string
  seed: string
  /** About so many: sessions are made to their end. */
  requests: number
  /** Only this session, to see it again. */
  session?: number
  /** Told of every request. */
  onAnswer?: (request: FuzzRequest, answer: Answer) => void
}

/** What came out. */
export interface FuzzReport {
  seed: string
  requests: number
  seconds: number
  faults: Fault[]
  /** Operations that never went well: what they do was not looked at. */
  neverWentWell: string[]
  /** By how much the heap of the server grew after the first quarter of the requests. */
  heapGrowthBytes: number
}

const rootKey = 'a-root-key-for-the-fuzz-run'
/** Sessions at a time. */
const width = 24
/** Only ends what hangs: on a busy machine, an answer can take seconds. */
const answerWithinMs = 60_000
/** They need a message that still waits, and its number, which hardly ever meet here. The tests of queues try them. */
const ofOneMessage = [
  'deleteQueuesByQueueMessagesById',
  'getQueuesByQueueMessagesById',
  'patchQueuesByQueueMessagesById',
]
/** It needs a delivery that has failed by then, which depends on the timing of the sessions. The tests of webhooks try it. */
const ofOneDelivery = 'postWebhooksByIdDeliveriesByOffsetRetry'
/** They only go well with a provider's signature or token. The tests of sources try them. */
const ofProviders = ['postInByName', 'getInByName']
/** A server without the console has none of these, and refuses them. The tests of the console try them. */
const ofTheConsole = ['postSession', 'deleteSession', 'postReceiver', 'getReceiver']

/** Sends valid, nearly valid and hostile requests to a server of its own, and judges every answer. */
export async function fuzz(options: FuzzOptions): Promise<FuzzReport> {
  const receiver = await startReceiver()
  receiver.answer(({ path }) => ({ status: path === '/fails' ? 500 : 200 }))
  const program = await buildProgram()
  const server = startServer(program.script, options.databaseUrl, receiver.url)
  try {
    await server.said('"Serving"')
    const port = /"port":(\d+)/.exec(server.output())![1]
    const report = await attack({
      ...options,
      server,
      url: `http://127.0.0.1:${port}`,
      receiverUrl: receiver.url,
    })
    await server.stop()
    return report
  } finally {
    await server.kill()
    await receiver.close()
    await program.remove()
  }
}

function startServer(script: string, databaseUrl: string, receiverUrl: string): MillraceProcess {
  const { hostname, port } = new URL(databaseUrl)
  return startMillraceProcess({
    script,
    args: ['serve', '--deliver', '--host', '127.0.0.1', '--port', '0'],
    env: {
      DATABASE_URL: databaseUrl,
      MILLRACE_ROOT_KEY: rootKey,
      MILLRACE_ALLOW_INSECURE_TARGETS: '1',
      FUZZ_SERVERS: `${hostname}:${port || 5432} ${new URL(receiverUrl).host}`,
    },
    preload: './test/system/fuzz/own-servers-only.mjs',
    reportMemory: true,
  })
}

type Attack = FuzzOptions & { server: MillraceProcess; url: string; receiverUrl: string }

async function attack(setup: Attack): Promise<FuzzReport> {
  const { server, url, receiverUrl, seed } = setup
  const start = performance.now()
  const document = (await (await fetch(`${url}/openapi.json`)).json()) as OpenApi
  const asRoot = { url, key: rootKey, receiverUrl }
  const others = await makeOthers(asRoot, createRandom(`${seed} others`))
  const sender = createSender(url, answerWithinMs)
  const book = createFaultBook(url)
  const unseen = new Set(operationsOf(document).map((one) => one.operationId))
  for (const id of [...ofTheConsole, ...ofOneMessage, ofOneDelivery, ...ofProviders]) unseen.delete(id)
  // only an app can declare a job or a consumer, so their own tests try these
  for (const id of unseen) if (/JobsByJob|^getRuns?$|Consumer(Rebuild|Retry)$/.test(id)) unseen.delete(id)
  let requests = 0
  let hanging: Error | undefined
  const run = (number: number): Promise<void> =>
    runSession({
      ...{ seed, number, document, sender, rootKey, receiverUrl, others },
      report(request, answer, faults) {
        requests += 1
        // a server that hangs would take as long for each of the others
        if (answer.kind === 'silence')
          hanging ??= new Error(`${faults[0]}, seed ${seed}, session ${number}: ${curlOf(url, request)}`)
        if (hanging !== undefined) throw hanging
        if (wentWell(answer)) unseen.delete(request.operation.operationId)
        for (const fault of faults) book.add({ fault, request, session: number })
        setup.onAnswer?.(request, answer)
      },
    })
  const sessions = setup.session === undefined ? Math.ceil(setup.requests / sessionLength) : 1
  const first = setup.session ?? 0
  const quarter = Math.ceil(sessions / 4)
  await inParallel(first, first + quarter, run)
  const heapBefore = await server.heapBytes()
  await inParallel(first + quarter, first + sessions, run)
  const heapGrowthBytes = (await server.heapBytes()) - heapBefore
  // sessions share the server, so it also depends on their timing which operations go well
  for (
    let next = sessions;
    setup.session === undefined && unseen.size > 0 && next < 5 * sessions;
    next += width
  ) {
    await makeWebhooks(asRoot, others, `others-${next}`)
    await inParallel(next, next + width, run)
  }
  await sender.close()
  return {
    ...{ seed, requests, heapGrowthBytes },
    seconds: Math.round((performance.now() - start) / 1000),
    faults: [...book.faults(), ...(await faultsOfServer(url, server))],
    neverWentWell: [...unseen],
  }
}

function wentWell(answer: Answer): boolean {
  return answer.kind === 'answer' && answer.status < 300
}

/** Runs the numbers from `first` up to, but not including, `end`, so many at a time. */
async function inParallel(first: number, end: number, run: (number: number) => Promise<void>): Promise<void> {
  let next = first
  const lane = async (): Promise<void> => {
    while (next < end) await run(next++)
  }
  await Promise.all(Array.from({ length: width }, lane))
}

/** What only shows afterwards: whether it still works, and what it wrote into its log. */
async function faultsOfServer(url: string, server: MillraceProcess): Promise<Fault[]> {
  const client = createClient({ url, key: rootKey })
  const faults: string[] = []
  const { ready } = await client.health()
  if (!ready) faults.push('the server is not ready any more')
  const { offset } = await client.stream('afterwards').publish({ type: 'a', data: 'still here' })
  const { events } = await client.stream('afterwards').read()
  if (events.at(-1)?.offset !== offset) faults.push('what is published cannot be read any more')
  const errors = server
    .output()
    .split('\n')
    .filter((line) => /"level":[56]0/.test(line))
  return [...faults, ...errors.slice(0, 10).map((line) => `it logged ${line}`)].map((what) => ({
    what,
    times: 1,
  }))
}
