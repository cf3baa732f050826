/** The name that was most likely meant; undefined: each is another word. Case doesn't count. */
export function nearestName(given: string, names: readonly string[]): string | undefined {
  const word = given.toLowerCase()
  let nearest: string | undefined
  let least = Infinity
  for (const name of names) {
    const other = name.toLowerCase()
    const far = distance(word, other)
    // such as `delay` or `delaySeconds` for `delayMs`, and `attempts` for `maxAttempts`
    const isKin = word.length > 3 && (other.includes(word) || word.startsWith(other.replace(/ms$/, '')))
    if (far < least && (isKin || far <= word.length / 4 + 1)) [nearest, least] = [name, far]
  }
  return nearest
}

/** The edit distance: how many letters have to be inserted, removed or replaced. */
export function distance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, at) => at)
  for (let i = 0; i < a.length; i++) {
    const next = [i + 1]
    for (let j = 0; j < b.length; j++)
      next.push(Math.min(next[j]! + 1, row[j + 1]! + 1, row[j]! + (a[i] === b[j] ? 0 : 1)))
    row = next
  }
  return row[b.length]!
}
