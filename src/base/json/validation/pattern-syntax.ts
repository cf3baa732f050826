/** Whether a part of a pattern takes a character. */
export type Accepts = (point: number) => boolean

/** Whether an assertion holds between two characters; -1 stands for the beginning and the end. */
export type Holds = (before: number, after: number) => boolean

/** A part of a regular expression. */
export type Part =
  | { kind: 'character'; accepts: Accepts }
  | { kind: 'assertion'; holds: Holds }
  | { kind: 'sequence' | 'choice'; parts: Part[] }
  | { kind: 'group'; part: Part; number: number }
  | { kind: 'look'; part: Part; behind: boolean; negated: boolean }
  | { kind: 'reference'; number: number }
  | Repeat

/** A part with a quantifier. It contains the groups from the first of `groups` to before the second. */
export interface Repeat {
  kind: 'repeat'
  part: Part
  least: number
  most: number
  lazy: boolean
  groups: [number, number]
}

/** A regular expression as a tree. */
export interface Syntax {
  source: string
  root: Part
  /** It matches code points. False: UTF-16 units. */
  unicode: boolean
  /** It has neither lookaround nor backreferences. */
  isRegular: boolean
  tokenCount: number
}

/** An escape, a class in brackets, a quantifier, the beginning of a group, or a character. */
const token =
  /\\(?:u[\dA-Fa-f]{4}|x[\dA-Fa-f]{2}|c[A-Za-z]|k<[^<>]*>|0[0-7]{0,2}|\d+|[^])|\[(?:\\[^]|[^\\\]])*\]|(?:[*+?]|\{\d+(?:,\d*)?\})\??|\((?:\?(?::|<?[!=]|<[^>]*>|[^:]*:))?|[^]/g
const unicodeToken = new RegExp(
  String.raw`\\(?:[uPp]\{[^}]*\}|u[Dd][89ABab]..\\u[Dd][C-Fc-f]..)|${token.source}`,
  'gu',
)

const wordCodes = Array.from({ length: 128 }, (_, code) => /\w/.test(String.fromCharCode(code)))

/** Whether `\w` matches a character. */
export const isWord = (point: number): boolean => point >= 0 && point < 128 && wordCodes[point]!
const isBoundary: Holds = (before, after) => isWord(before) !== isWord(after)

const assertions = new Map<string, Holds>([
  ['^', (before) => before < 0],
  ['$', (_, after) => after < 0],
  ['\\b', isBoundary],
  ['\\B', (before, after) => !isBoundary(before, after)],
])

const captures = (text: string): boolean => text === '(' || /^\(\?<[^!=]/.test(text)

/**
 * Parses a regular expression of JavaScript: with the flag `u`, or without if it is only valid that way, as `\-` is.
 *
 * @throws SyntaxError
 */
export function parsePattern(given: string): Syntax {
  // it checks the whole syntax, so that everything below is well-formed
  const { source, unicode } = nativeOf(given)
  const tokens = given.match(unicode ? unicodeToken : token) ?? []
  const isRegular = !tokens.some((text) => /^(?:\(\?<?[!=]|\\[1-9k])/.test(text))
  return { source, unicode, isRegular, tokenCount: tokens.length, root: treeOf(tokens, unicode) }
}

function nativeOf(source: string): RegExp {
  try {
    return new RegExp(source, 'u')
  } catch (error) {
    // without the flag, `\p{L}` and the `\A` and `\z` of other languages would silently be letters
    const escapes = source.match(/\\(?:c[A-Za-z]|u\{|[^])/g) ?? []
    if (escapes.some((text) => /^\\(?:u\{|(?![bBdDfknrsStuvwWx])[A-Za-z])$/.test(text))) throw error
    return new RegExp(source)
  }
}

function treeOf(tokens: readonly string[], unicode: boolean): Part {
  const groups = tokens.filter(captures)
  const kinds = new Map<string, Part>()
  let at = 0
  let opened = 0

  function choice(): Part {
    const parts = [sequence()]
    while (tokens[at++] === '|') parts.push(sequence())
    return parts.length === 1 ? parts[0]! : { kind: 'choice', parts }
  }

  function sequence(): Part {
    const parts: Part[] = []
    while (at < tokens.length && tokens[at] !== '|' && tokens[at] !== ')') parts.push(quantified())
    return { kind: 'sequence', parts }
  }

  function quantified(): Part {
    const before = opened
    const part = single(tokens[at++]!)
    const bounds = boundsOf(tokens[at] ?? '')
    if (bounds === null) return part
    at++
    return { kind: 'repeat', part, ...bounds, groups: [before, opened] }
  }

  function single(text: string): Part {
    if (captures(text)) return { kind: 'group', number: opened++, part: choice() }
    if (text === '(?:') return choice()
    if (/^\(\?<?[!=]$/.test(text))
      return { kind: 'look', behind: text.includes('<'), negated: text.includes('!'), part: choice() }
    if (text.startsWith('(')) throw new SyntaxError('Flags inside a pattern are not supported')
    if (/^\\[1-9k]/.test(text)) return referenceOf(text, groups)
    const holds = assertions.get(text)
    if (holds !== undefined) return { kind: 'assertion', holds }
    if (!kinds.has(text)) kinds.set(text, { kind: 'character', accepts: characters(text, unicode) })
    return kinds.get(text)!
  }

  return choice()
}

function boundsOf(text: string): Pick<Repeat, 'least' | 'most' | 'lazy'> | null {
  const found = /^(?:([*+?])|\{(\d+)(?:(,)(\d*))?\})(\?)?$/.exec(text)
  if (found === null) return null
  const [, sign, least, comma, most, lazy] = found
  return {
    least: sign === undefined ? Number(least) : Number(sign === '+'),
    most: sign === '?' ? 1 : sign !== undefined || (comma && !most) ? Infinity : Number(most || least),
    lazy: lazy !== undefined,
  }
}

function referenceOf(text: string, groups: readonly string[]): Part {
  const named = `(?${text.slice(2)}`
  const number = text[1] === 'k' ? groups.indexOf(named) : Number(text.slice(1)) - 1
  if (groups[number] === undefined || groups.includes(named, number + 1))
    throw new SyntaxError(`${text} must refer to exactly one group`)
  return { kind: 'reference', number }
}

/** What an escape, a class or a character matches. The results for ordinary characters are computed once. */
function characters(text: string, unicode: boolean): Accepts {
  const own = text.codePointAt(0)!
  if (!/^[.[\\]/.test(text)) return (point) => point === own
  const one = new RegExp(`^${text}$`, unicode ? 'u' : '')
  const isOne: Accepts = (point) => one.test(String.fromCodePoint(point))
  const known: boolean[] = []
  return (point) => (point < 128 ? (known[point] ??= isOne(point)) : isOne(point))
}
