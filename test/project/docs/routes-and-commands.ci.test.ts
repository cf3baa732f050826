import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import type { Command } from 'commander'
import { expect, it, onTestFinished } from 'vitest'
import { cliDocs } from '../../../scripts/cli-docs.ts'
import { httpDocs } from '../../../scripts/http-docs.ts'
import { routes } from '../../../src/base/api/routes/routes.ts'
import type { Io } from '../../../src/cli/io.ts'
import { createProgram } from '../../../src/cli/program.ts'
import { createClient } from '../../../src/client/client.ts'
import { startApiServer } from '../../support/api-server.ts'
import { rootKey, wholeApp } from '../../server/http/support/whole-app.ts'
import { blocksOf, root } from './support/code-blocks.ts'
import { callsIn } from './support/shell-calls.ts'

const shellOf = (page: string) =>
  blocksOf(`docs/reference/${page}`).filter(({ language }) => language === 'sh')

const routePages = httpDocs()

it.each(Object.entries({ ...routePages, 'cli.md': cliDocs() }))(
  '%s is what the declarations make: `npm run docs:code` writes it',
  (page, text) => {
    expect(readFileSync(join(root, 'docs/reference', page), 'utf8')).toBe(text)
  },
)

it('each command accepts its examples', () => {
  const output = { write() {}, isTTY: false, columns: 80 }
  const program = createProgram({
    io: { stdout: output, stderr: output, env: {} } as unknown as Io,
    exitCode: 0,
  })
  const uncalled = new Set<Command>()
  const disarm = (command: Command): void => {
    if (command.commands.length === 0) uncalled.add(command.action(() => void uncalled.delete(command)))
    command.commands.forEach(disarm)
  }
  disarm(program)
  for (const [, ...call] of callsIn(shellOf('cli.md'), 'npx'))
    expect(() => program.parse(call, { from: 'user' }), call.join(' ')).not.toThrow()
  expect([...uncalled].map((command) => command.name())).toEqual([])
})

function requestOf(args: string[]): Request {
  const { values, positionals } = parseArgs({
    args,
    allowPositionals: true,
    options: { X: { type: 'string' }, H: { type: 'string', multiple: true }, json: { type: 'string' } },
  })
  const { json: body, X: method = body ? 'POST' : 'GET', H: lines = [] } = values
  const headers = new Headers(lines.map((line) => line.split(': ') as [string, string]))
  if (body) headers.set('content-type', 'application/json')
  return new Request(positionals[0]!, { method, headers, body })
}

it("each route's validation accepts its example", async () => {
  const server = await startApiServer()
  onTestFinished(() => server.close())
  const client = createClient({ url: server.url, key: server.rootKey })
  const { id } = await client.webhooks.create({ stream: 'orders', url: 'https://acme.example/' })
  await client
    .stream('orders')
    .publishMany(Array.from({ length: 50 }, () => ({ type: 'order.placed', data: {} })))
  const requests = callsIn(Object.keys(routePages).flatMap(shellOf), 'curl', {
    MILLRACE_URL: server.url,
    AGENT_KEY: (await client.keys.create({ name: 'agent', scopes: ['read'] })).key,
    AUTH: `Authorization: Bearer ${rootKey}`,
    ID: id,
    KEY_ID: 'key_1',
    SOURCE: 'shop',
  }).map(requestOf)
  expect(requests).toHaveLength(Object.keys(routes).length)

  const app = wholeApp({ db: server.db })
  const isLast = ({ method }: Request): number => Number(method === 'DELETE')
  const refused: string[] = []
  for (const request of requests.toSorted((one, other) => isLast(one) - isLast(other))) {
    const { ok, status } = await app.request(request)
    // a valid request can name a run, a lease or a provider that this server doesn't have
    if (!ok && status !== 404 && status !== 409)
      refused.push(`${status} ${request.method} ${new URL(request.url).pathname}`)
  }
  // these two have placeholders for credentials
  expect(refused).toEqual(['401 GET /v1/run', '401 POST /v1/session'])
})
