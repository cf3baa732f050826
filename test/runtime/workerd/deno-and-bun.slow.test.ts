import { readFileSync } from 'node:fs'
import { describe, expect, it, onTestFinished } from 'vitest'
import { createClient } from '../../../src/client/client.ts'
import { verifyWebhook } from '../../../src/webhooks/signing/verify.ts'
import { compiled } from '../../support/compiled.ts'
import { freePort } from '../../support/free-port.ts'
import { startGateway } from '../../support/gateway.ts'
import { isInstalled } from '../../support/installed.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { startMillraceProcess } from '../../support/millrace-process.ts'
import { startReceiver } from '../../support/receiver.ts'
import { withKey } from '../../support/encryption.ts'

const rootKey = 'Root-key-0123456789'
const offline = { DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1' }

/** Starts an example on a database of its own, and returns its address. */
async function startExample(example: string, runtime: (port: string) => string[]): Promise<string> {
  const database = await createMigratedDatabase()
  onTestFinished(() => database.drop())
  const gateway = await startGateway(database.url)
  onTestFinished(() => gateway.close())
  const port = String(await freePort())
  const server = startMillraceProcess({
    runtime: runtime(port),
    script: compiled(example),
    env: {
      PORT: port,
      DATABASE_URL: database.url,
      MILLRACE_NEON_GATEWAY: `${gateway.host}:${gateway.port}`,
      MILLRACE_ROOT_KEY: rootKey,
      ...withKey,
      MILLRACE_ALLOW_INSECURE_TARGETS: '1',
      ...offline,
    },
  })
  onTestFinished(async ({ task }) => {
    if (task.result?.state === 'fail') process.stderr.write(server.output())
    await server.kill()
  })
  await server.said(`:${port}`)
  return `http://127.0.0.1:${port}`
}

async function expectToDeliver(url: string): Promise<void> {
  const receiver = await startReceiver()
  onTestFinished(() => receiver.close())
  const client = createClient({ url, key: rootKey })
  const { secret } = await client.webhooks.create({ stream: 'orders', url: receiver.url })
  const event = { type: 'order.placed', data: { name: 'Zoë' } }
  await client.stream('orders').publish(event)
  expect((await client.stream('orders').read()).events).toMatchObject([event])
  const [request] = await receiver.waitFor(1)
  const body = String(request!.body)
  await verifyWebhook({ secret, body, headers: request!.headers })
  expect(JSON.parse(body)).toMatchObject(event)
}

describe.runIf(isInstalled('deno'))('on Deno', () => {
  it('the example publishes and delivers a signed webhook, started as its first line says', async () => {
    const example = 'examples/deno/main.ts'
    const command = /`(deno .*) main\.ts`/.exec(readFileSync(example, 'utf8'))![1]!.split(' ')
    await expectToDeliver(
      (await startExample(example, (port) => [...command, '--host=127.0.0.1', `--port=${port}`])) +
        '/millrace',
    )
  })
})

describe.runIf(isInstalled('bun'))('on Bun', () => {
  const runtime = ['bun', '--no-install']

  it('the example for Node publishes and delivers a signed webhook', async () => {
    await expectToDeliver(await startExample('examples/node/server.ts', () => runtime))
  })

  it('the target guard refuses a name that resolves to a private address', async () => {
    const receiver = await startReceiver()
    onTestFinished(() => receiver.close())
    const script = compiled('test/runtime/workerd/support/guarded-connect.ts')
    const child = startMillraceProcess({ runtime, script, args: [new URL(receiver.url).port], env: offline })
    onTestFinished(() => child.kill())
    await child.said('https:')
    expect(child.output()).toBe('http: TARGET_FORBIDDEN\nhttps: TARGET_FORBIDDEN\n')
  })
})
