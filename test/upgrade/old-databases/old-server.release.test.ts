import { expect, it, onTestFinished } from 'vitest'
import { rootKey, useApps } from '../../app/support/apps.ts'
import { run } from '../../cli/support/run.ts'
import { checkOut, startServer } from './support/releases.ts'

const apps = useApps()

it('the commands that 0.8.0 had for webhooks still work on a server of 0.8.0, as they do right after `migrate`', async () => {
  const release = checkOut(11)
  onTestFinished(release.remove)
  const secrets = { MILLRACE_ROOT_KEY: rootKey, MILLRACE_ENCRYPTION_KEY: `e${rootKey}` }
  const server = await startServer(release, 'serve', { DATABASE_URL: apps.url(), ...secrets })
  onTestFinished(async () => void (await server.stop()))
  const env = { ...secrets, MILLRACE_URL: `http://127.0.0.1:${server.port}` }
  const { id } = await apps
    .create()
    .store.webhooks.create({ stream: 'orders', tenant: 'acme', url: 'https://a.example/', paused: true })

  const commands = [
    'webhooks list',
    ...[
      'show',
      'history',
      'deliveries',
      'attempts',
      'recover',
      'redrive',
      'resume',
      'pause',
      'rotate-secret',
    ].map((command) => `webhooks ${command} ${id}`),
    `webhooks seek ${id} start`,
    `webhooks update ${id} --description Acme`,
    'tenants put acme --description Acme',
    'tenants list',
  ]
  const failures: string[] = []
  for (const command of commands) {
    const { code, err } = await run(command.split(' '), { env })
    if (code !== 0) failures.push(`${command}: ${err}`)
  }
  expect(failures).toEqual([])
}, 120_000)
