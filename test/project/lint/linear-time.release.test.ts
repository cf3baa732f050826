import { readdirSync, readFileSync } from 'node:fs'
import fc from 'fast-check'
import { transform } from 'esbuild'
import { parseAst } from 'vite'
import { describe, expect, it } from 'vitest'
import { parseRing } from '../../../src/runtime/doorbell/ring.ts'
import { isMillraceError } from '../../../src/base/errors/millrace-error.ts'
import { list } from '../../../src/server/http/query.ts'
import { timeOf } from '../../../src/server/http/time-of.ts'
import { parseJson } from '../../../src/base/json/scan.ts'
import { compileSchema } from '../../../src/base/json/validation/compile-schema.ts'
import { findRepeatedName } from '../../../src/base/json/validation/repeated-name.ts'
import { arraySlices, objectSlices } from '../../../src/base/json/slices.ts'
import { cleanLine } from '../../../src/webhooks/sending/answer-text.ts'
import { validateCustomHeaders } from '../../../src/webhooks/sending/custom-headers.ts'
import { parseRetryAfter } from '../../../src/webhooks/sending/retry-after.ts'
import { checkTargetUrl } from '../../../src/webhooks/sending/targets/target-url.ts'

const length = 64 * 1024
const spaces = ' '.repeat(length)
/** What is linear takes less than a millisecond of CPU, what is quadratic takes seconds. */
const tooLongMs = 100

const root = new URL('../../../src/', import.meta.url).pathname

/** Every regular expression that is written down in the source. */
async function patternsOf(file: string): Promise<RegExp[]> {
  const { code } = await transform(readFileSync(file, 'utf8'), { loader: 'ts', target: 'esnext' })
  const found: RegExp[] = []
  JSON.stringify(parseAst(code), (_, node: unknown) => {
    const { regex } = Object(node) as { regex?: { pattern: string; flags: string } }
    // a sticky or global one would go on where it ended
    if (regex !== undefined) found.push(new RegExp(regex.pattern, regex.flags.replace(/[gy]/g, '')))
    return typeof node === 'bigint' || node instanceof RegExp ? undefined : node
  })
  return found
}

const printable = String.fromCodePoint(...Array.from({ length: 95 }, (_, n) => 32 + n))

/** fast-check fills a negated class with printable ASCII, and searches for ever if the class has none. */
function canGenerate({ source, flags }: RegExp): boolean {
  const negated = source.match(/\[\^(?:\\.|[^\]\\])*\]/g) ?? []
  return negated.every((characters) => new RegExp(characters, flags).test(printable))
}

/** Texts that match but for their end, with one of their characters repeated. */
function attacksOn(pattern: RegExp): string[] {
  const texts = ['a', ' ', '0', 'a b', '"a', '\\"', '{"', '//', '\n ', 'é']
  try {
    if (canGenerate(pattern)) texts.push(...fc.sample(fc.stringMatching(pattern), { numRuns: 6, seed: 7 }))
  } catch {
    // fast-check knows no look-around
  }
  return texts.flatMap((text) => {
    const at = new Map(Array.from(text.slice(0, 40), (character, index) => [character, index]))
    return Array.from(at, ([character, index]) => {
      const [head, tail] = [text.slice(0, index), text.slice(index)]
      return `${head}${character.repeat(length)}${tail}\u0000`
    })
  })
}

/** The beginning of a text on which a pattern is slow; undefined: none was found. */
function weaknessOf(pattern: RegExp): string | undefined {
  const slow = attacksOn(pattern).find((text) => isSlow((part) => pattern.test(part), text))
  return slow?.slice(0, 20)
}

/** A busy machine is slow now and then, what takes quadratic time is slow each time. */
function isSlow(read: (text: string) => unknown, text: string): boolean {
  const sixteenth = text.slice(0, text.length / 16)
  for (let round = 0; round < 5; round++) {
    const ms = cpuMs(() => read(text))
    // on a slow machine, growth decides: 16 times as long is linear, 256 times is quadratic
    if (ms <= tooLongMs || ms <= 48 * cpuMs(() => read(sixteenth))) return false
  }
  return true
}

function cpuMs(work: () => unknown): number {
  const before = process.cpuUsage()
  try {
    work()
  } catch (error) {
    if (!isMillraceError(error)) throw error
  }
  return process.cpuUsage(before).user / 1000
}

describe('the regular expressions of the source', () => {
  it('take linear time, whatever text they meet', async () => {
    const slow: string[] = []
    let count = 0
    const files = readdirSync(root, { recursive: true, encoding: 'utf8' })
    for (const file of files.filter((name) => name.endsWith('.ts'))) {
      for (const pattern of await patternsOf(`${root}${file}`)) {
        count += 1
        const weakness = weaknessOf(pattern)
        if (weakness !== undefined) slow.push(`${file}: ${pattern} on ${JSON.stringify(weakness)}…`)
      }
    }
    expect(count).toBeGreaterThan(80)
    expect(slow).toEqual([])
  }, 120_000)
})

/** What reads bytes of strangers, and the worst that can be sent to it. */
const parsers: [string, (text: string) => unknown, string[]][] = [
  [
    'Retry-After',
    (text) => parseRetryAfter(text, new Date(0)),
    [`a${spaces}b`, '0'.repeat(length), `Thu, ${spaces}`, `${'0'.repeat(length)}x`, '1,'.repeat(length / 2)],
  ],
  ['an answer to a webhook', cleanLine, [`a${spaces}b`, '\u202e'.repeat(length)]],
  [
    'a request body',
    (text) => objectSlices(text, 'body'),
    [`{"a":"${'\\\\'.repeat(length / 2)}"}`, `{"a":${spaces}1}`],
  ],
  [
    'a list in a body',
    (text) => arraySlices(text),
    [`[${'[],'.repeat(length / 3)}[]]`, `["${'\\"'.repeat(length / 2)}"]`],
  ],
  [
    'JSON',
    (text) => parseJson(text, 'body'),
    ['['.repeat(length), '"'.repeat(length), `"${'\\'.repeat(length)}`],
  ],
  [
    'the data of an event whose type has a schema',
    findRepeatedName,
    [
      `[${'{},'.repeat(length / 3)}{}]`,
      `{"a":[${'"\\\\",'.repeat(length / 5)}0]}`,
      '{"a":'.repeat(length / 5) + '{"b":1,"b":2}' + '}'.repeat(length / 5),
    ],
  ],
  ['a time', (text) => timeOf('at', text), [`2026-01-15T12:00:00.${'0'.repeat(length)}`, `a${spaces}b`]],
  ['a query', (text) => list(new URLSearchParams({ type: text }), 'type'), ['a,'.repeat(length / 2), spaces]],
  ['custom headers', (text) => validateCustomHeaders({ 'x-a': text }), [`a${spaces}b`, spaces]],
  [
    'a webhook URL',
    (text) => checkTargetUrl(text, {}),
    [`https://${'a.'.repeat(length / 2)}`, `https://a/${spaces}`],
  ],
  [
    'a text that has to match a pattern',
    (text) => compileSchema({ pattern: '^(a+)+$' })(text),
    [`${'a'.repeat(length)}!`],
  ],
  ['a ring', (text) => parseRing(text), [`{"streamIds":[${'1,'.repeat(length / 2)}1]}`, spaces]],
]

describe('the parsers of bytes from outside', () => {
  it.each(parsers)('read 64 KB of %s in linear time', (_, parse, texts) => {
    for (const text of texts) {
      expect(text.length).toBeGreaterThanOrEqual(length)
      expect(isSlow(parse, text)).toBe(false)
    }
  })
})
