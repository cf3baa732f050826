import { expect, it, vi } from 'vitest'
import { run } from './support/run.ts'

async function warningsOf(args: string): Promise<string[]> {
  const fetch = async (): Promise<Response> => Response.json({ webhooks: [], next: null })
  const { err } = await run(args.split(' '), { env: { MILLRACE_URL: 'http://server.test' }, fetch })
  return err.split('\n').filter((line) => line.startsWith('warning'))
}

it.for([
  ['retention orders --days 1 --days 2', '--days'],
  ['retention orders --keep-unread --no-keep-unread', '--no-keep-unread'],
  ['webhooks update wh_1 --secret-header a=one --secret-header a=two', '--secret-header'],
])('`%s` warns that a value is lost', async ([args, option]) => {
  expect(await warningsOf(args!)).toEqual([
    `warning ${option} replaces a value that was given before it. Only the last one counts`,
  ])
})

it.for([
  ['webhooks list --problem late --problem dead', '--problem'],
  ['webhooks list -s a --stream=b', '--stream'],
  ['webhooks update wh_1 --filter {"key":["a"]} --filter {"type":["b"]}', '--filter'],
  ['jobs cancel mail --tenant acme --tenant globex', '--tenant'],
])('`%s` is refused before any request', async ([args, option]) => {
  const fetch = vi.fn<typeof globalThis.fetch>()
  const { code, err } = await run(args!.split(' '), { env: { MILLRACE_URL: 'http://server.test' }, fetch })
  expect([code, err]).toEqual([2, expect.stringContaining(`${option} takes one value`)])
  expect(fetch).not.toHaveBeenCalled()
})

it.for([
  'webhooks list --json --json --problem late --problem late',
  'webhooks update wh_1 --types a --types b --header a=1 --header b=2',
  'listen --delay 5 --help',
])('`%s` loses no value, and has no warning', async (args) => {
  expect(await warningsOf(args)).toEqual([])
})
