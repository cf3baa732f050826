type Code = (...given: never[]) => unknown

/** Minifiers add and remove these, and shorten variables to three characters at most. */
const unstable = /^(?:.{0,3}|async|await|const|else|false|function|return|true|undefined|void|while)$/
/** The paths of chunks, the variables for imports, and a short form of `typeof x === 'undefined'`. */
const ofBundlers = /\b(?:import|require)\([^)]*\)|\b(?:\w*__|import_)\w+|[<>]["`]u["`]/g

/**
 * Whether two functions are certainly other code: each has a word that the other lacks. Equal texts would ask too much,
 * because two bundles of one function differ in their variables, and one may have inlined what the other calls.
 */
export function isOtherCode(first: Code, second: Code): boolean {
  const [a, b] = [wordsOf(first), wordsOf(second)]
  return a.some((word) => !b.includes(word)) && b.some((word) => !a.includes(word))
}

/** Its one-word strings and its longer names, without the numbers that bundlers add to those. */
function wordsOf(code: Code): string[] {
  // a bound function has no text
  const text = (String(code).includes('[native code]') ? code.name : String(code))
    .replace(/^(?:async\s+)?function\s+[\w$]+/, '')
    .replaceAll(ofBundlers, '')
  const strings = Array.from(text.matchAll(/["'`]([\w-]+)["'`]/g), ([, content]) => content!)
  const names = (text.match(/\b[A-Za-z_]\w*/g) ?? []).map((name) => name.replace(/\d+$/, ''))
  return [...strings, ...names.filter((name) => !unstable.test(name))]
}
