import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Webhook } from 'standardwebhooks'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createSigner } from '../../../src/webhooks/signing/sign.ts'
import { canRun, isInstalled } from '../../support/installed.ts'
import { blocksOf, root } from './support/code-blocks.ts'
import { recipeOf, runRecipe } from './support/run-recipe.ts'

/** What makes a program of the function on the page: it reads a request as JSON and prints whether it is accepted. */
const languages: Record<string, { command: string[]; file: string; program: (code: string) => string }> = {
  python: {
    command: ['python3'],
    file: 'verify.py',
    program: (code) =>
      `${code}\nimport json, sys\nr = json.load(sys.stdin)\nprint(verify(r["secret"], r["headers"], r["body"].encode()))`,
  },
  ruby: {
    command: ['ruby'],
    file: 'verify.rb',
    program: (code) =>
      `${code}\nrequire "json"\nr = JSON.parse($stdin.read)\nputs verify(r["secret"], r["headers"], r["body"])`,
  },
  php: {
    command: ['php'],
    file: 'verify.php',
    program: (code) =>
      `${code}\n$r = json_decode(stream_get_contents(STDIN), true);\necho verify($r['secret'], $r['headers'], $r['body']) ? 'true' : 'false';`,
  },
  go: {
    command: ['go', 'run'],
    file: 'verify.go',
    program: (code) =>
      code
        .replace('package webhooks', 'package main')
        .replace('import (', 'import (\n"encoding/json"\n"fmt"\n"os"') +
      `\nfunc main() {
        var r struct { Secret string; Headers map[string]string; Body string }
        json.NewDecoder(os.Stdin).Decode(&r)
        header := http.Header{}
        for name, value := range r.Headers { header.Set(name, value) }
        fmt.Println(Verify(r.Secret, header, []byte(r.Body)))
      }`,
  },
}

const secretOf = (text: string): string => `whsec_${Buffer.from(text.padEnd(32)).toString('base64')}`
const secret = secretOf('the one that the receiver has')
const body = '{"type":"order.placed","data":{"total":42,"name":"Zoë"}}'

/** The headers of a delivery, signed with each of the secrets. */
async function signed(at: Date, secrets: string[]): Promise<Record<string, string>> {
  const seconds = Math.floor(at.getTime() / 1000)
  const signature = await (await createSigner(secrets)).sign('evt_1', seconds, body)
  return { 'webhook-id': 'evt_1', 'webhook-timestamp': String(seconds), 'webhook-signature': signature }
}

let folder: string
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'millrace-verify-'))
})
afterAll(() => rmSync(folder, { recursive: true }))

const blocks = blocksOf('docs/reference/signatures.md').filter(
  ({ language, code }) => language in languages && /^(?:def|func|function) verify\(/im.test(code),
)

describe.each(blocks)('the receiver in $language', ({ language, code }) => {
  const { command, file, program } = languages[language]!
  const [interpreter, ...options] = command as [string, ...string[]]
  const isHere = isInstalled(interpreter, canRun(interpreter, language === 'go' ? 'version' : '--version'))

  // on a busy machine, an interpreter takes seconds to start
  it.runIf(isHere)('accepts what Millrace signs, and nothing else', { timeout: 120_000 }, async () => {
    writeFileSync(join(folder, file), program(code))
    const verdict = async (change: { body?: string; at?: Date; secrets?: string[] }): Promise<string> => {
      const headers = await signed(change.at ?? new Date(), change.secrets ?? [secret])
      const input = JSON.stringify({ secret, headers, body: change.body ?? body })
      const { stdout, stderr } = spawnSync(interpreter, [...options, join(folder, file)], {
        input,
        encoding: 'utf8',
      })
      return (stdout.trim() || stderr).toLowerCase()
    }
    expect(await verdict({})).toBe('true')
    expect(await verdict({ secrets: [secretOf('a new one'), secret] })).toBe('true')
    expect(await verdict({ secrets: [secretOf('a new one')] })).toBe('false')
    expect(await verdict({ body: body.replace('42', '43') })).toBe('false')
    expect(await verdict({ at: new Date(Date.now() - 600_000) })).toBe('false')
  })
})

it.each(['webhooks/index', 'reference/signatures'])(
  'the request in %s.md is signed with the secret that signatures.md names',
  (page) => {
    const [head, text] = recipeOf(`${page}.md`, 'POST /hook').trim().split('\n\n') as [string, string]
    const headers = Object.fromEntries(head.split('\n').map((line) => line.split(': ')))
    const [named] = /whsec_[\w+/=]+/.exec(readFileSync(join(root, 'docs/reference/signatures.md'), 'utf8'))!
    const at = new Date(1000 * Number(headers['webhook-timestamp']))
    expect(new Webhook(named).sign(headers['webhook-id'], at, text)).toBe(headers['webhook-signature'])
  },
)

it('the receiver in JavaScript accepts a request with three signatures, and no changed one', async () => {
  const given = { Webhook, process: { env: { WEBHOOK_SECRET: secret } }, console: { log() {} } }
  const code = recipeOf('reference/signatures.md', 'function POST(')
  const receive = await runRecipe<(request: Request) => Promise<Response>>(code, given, 'POST')
  const headers = await signed(new Date(), [secretOf('the newest'), secretOf('a new one'), secret])
  const statusOf = async (text: string): Promise<number> =>
    (await receive(new Request('https://acme.example', { method: 'POST', headers, body: text }))).status
  expect([await statusOf(body), await statusOf(body.replace('42', '43'))]).toEqual([204, 401])
})
