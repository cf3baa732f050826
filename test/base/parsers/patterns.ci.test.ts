import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { compileSchema } from '../../../src/base/json/validation/compile-schema.ts'
import { createPattern } from '../../../src/base/json/validation/pattern.ts'
import { casesFor } from '../../system/fuzz/cases.ts'

const words = (text: string) => fc.constantFrom(...text.split(' '))
const quantifier = words('      * + ? *? +? ?? {2} {0,2} {1,}')

function patternsOf(atoms: string) {
  return fc.letrec<{ pattern: string }>((tie) => {
    const join = (...parts: fc.Arbitrary<string>[]) => fc.tuple(...parts).map((texts) => texts.join(''))
    const part = fc.oneof(
      { maxDepth: 2 },
      { weight: 4, arbitrary: join(words(`a a b . [ab] [^a] \\w \\1 \\k<first> ${atoms}`), quantifier) },
      words('^ $ | \\b \\B'),
      { weight: 2, arbitrary: join(words('( (?:'), tie('pattern'), words(')'), quantifier) },
      join(words('(?= (?! (?<= (?<!'), tie('pattern'), words(')')),
    )
    return { pattern: fc.array(part, { maxLength: 3 }).map((parts) => parts.join('')) }
  }).pattern
}

describe('a pattern', () => {
  it.each([
    ['u', String.raw`[🙂] \p{L} \u{61} \ud83d\ude42`, ''],
    ['', String.raw`[🙂] \- [\w-.] ] {x \055 \x61`, '\\_?'],
  ])('matches as RegExp does with the flags "%s"', (flags, atoms, end) => {
    const pattern = patternsOf(atoms)
    const text = fc.string({ unit: words('a a a b b - ] 🙂 \n'), maxLength: 5 })
    const property = fc.property(
      fc.tuple(pattern, pattern, pattern),
      fc.boolean(),
      fc.array(text, { minLength: 8 }),
      ([a, b, c], whole, texts) => {
        const inner = `${a}(?<first>${b})${c}${end}`
        const source = whole ? `^(?:${inner})$` : inner
        // some patterns take minutes for five letters
        let steps = 0
        const spend = (more: number) => fc.pre((steps += more) < 1_000_000)
        // V8 also looks between the two halves of 🙂, unless something leads up to the match
        const [theirs, ours] = [new RegExp(`^[^]*?(?:${source})`, flags), createPattern(source, spend)]
        expect(
          texts.filter((one) => ours.test(one)),
          source,
        ).toEqual(texts.filter((one) => theirs.test(one)))
      },
    )
    fc.assert(property, { numRuns: casesFor(300) })
  })

  it.each([
    [String.raw`^\d{3}\-\d{4}$`, '555-1234', '5551234'],
    [String.raw`^[\w-.]+$`, 'a-b.c', 'a/b'],
    // how Zod 4.1 to 4.3 keep dots in their place in an email address
    [String.raw`^(?!\.)(?!.*\.\.)[\w.\-]+@\w+$`, 'a.b@c', 'a..b@c'],
    [String.raw`^\d{4}(-?)\d\d\1\d\d$`, '2026-01-01', '2026-0101'],
    ['^(?!.*<script).*$', 'a'.repeat(20_000), `${'a'.repeat(20_000)}<script`],
  ])('%s works in a schema', (pattern, good, bad) => {
    const check = compileSchema({ pattern })
    expect([check(good), check(bad)?.problem]).toEqual([null, `must match ${pattern}`])
  })

  it.each([
    ['(a', 'Unterminated group'],
    [String.raw`\Aa\z`, 'Invalid escape'],
    [String.raw`\p{L}\-`, 'Invalid escape'],
    [String.raw`a\2`, 'must refer to exactly one group'],
  ])('%s is refused with its cause', (pattern, cause) => {
    expect(() => compileSchema({ pattern })).toThrow(cause)
  })

  it('gives the same result for the same steps, whatever it remembers', () => {
    const texts = ['ab-12', 'ab12', 'äb-12', 'ab-1ä', '', 'a b-1', `${'a'.repeat(300)}-1`]
    const outcomes = (count: number): [boolean, number][][] => {
      let steps = 0
      const pattern = createPattern(String.raw`^[^-]{1,300}\b-\d+$`, (more) => void (steps += more))
      return Array.from({ length: count }, () =>
        texts.map((text): [boolean, number] => {
          steps = 0
          return [pattern.test(text), steps]
        }),
      )
    }
    const [first, again] = outcomes(2)
    expect(first!.map(([matches]) => matches)).toEqual([true, false, true, false, false, true, true])
    expect(again).toEqual(first)
    // each of these fills its own memory, and together they fill that of all patterns
    for (let count = 0; count < 30; count++) expect(outcomes(1)).toEqual([first])
  })

  it.each(['^(?=(a+)+$)', String.raw`^(a*)*\1$`])('%s gives up instead of running for years', (pattern) => {
    expect(compileSchema({ pattern })(`${'a'.repeat(60)}!`)?.problem).toMatch(/too large or too deep/)
  })
})
