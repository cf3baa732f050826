type Code = (...given: never[]) => unknown

interface Words {
  isMinified: boolean
  names: string[]
  values: string[]
}

/** A comment, a string, a name or a number. */
const token = /\/\/.*|\/\*[^]*?\*\/|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|[\w$]+/g
/** Compilers add and remove these. */
const unstable =
  /__|_$|^(?:import|cov)_|^(?:.{0,2}|arguments|async|await|const|else|false|function|let|null|return|this|true|undefined|var|void|while|yield)$/

/**
 * Whether two functions are certainly other code: each has a name that the other lacks, or each a value. Equal texts would
 * ask too much, because two bundles of one function differ. One may have a constant's value where the other has its name.
 */
export function isOtherCode(first: Code, second: Code): boolean {
  const [a, b] = [wordsOf(first), wordsOf(second)]
  const differ = (kind: 'names' | 'values'): boolean =>
    a[kind].some((word) => !b[kind].includes(word)) && b[kind].some((word) => !a[kind].includes(word))
  return a.isMinified === b.isMinified && (differ('names') || differ('values'))
}

function wordsOf(code: Code): Words {
  // a bound function has no text
  const text = (String(code).includes('[native code]') ? code.name : String(code))
    .replace(/^(?:async\s+)?function\s+[\w$]+/, '')
    // the paths of chunks, and the short form of `typeof x === 'undefined'`
    .replaceAll(/\b(?:import|require)\([^)]*\)|"u"/g, '')
  const tokens: string[] = text.match(token) ?? []
  const like = (start: RegExp): string[] => tokens.filter((word) => start.test(word))
  const isMinified = !/=> |\) \{/.test(text) && like(/^[a-z]$/i).length > 0
  // a minifier may rename or inline anything else
  const names = (isMinified ? (text.match(/(?<=\bthis\.)\w+/g) ?? []) : like(/^[a-z]/i))
    // bundlers number the names that two modules have
    .map((name) => name.replace(/(?<![\d$])\$?\d+$/, ''))
    .filter((name) => !unstable.test(name))
    // or put the module's name in front
    .map((name) => name.slice(name.lastIndexOf('_') + 1))
  const strings = like(/^["'][^\\]*$/).map((string) => string.slice(1, -1))
  // among other code, a number may be a folded product, or the id of a chunk
  const isBare = !isMinified && names.length + strings.length === 0
  return { isMinified, names, values: isBare ? like(/^\d/) : strings }
}
