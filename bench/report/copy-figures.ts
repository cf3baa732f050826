// Copies results into the passages that quote them. The pages need no marks: a passage is found by its words.
import { compact } from '../harness/format.ts'

/** Words of a page, with `#` for each figure, and those figures. */
export type Quote = [words: string, ...figures: number[]]

const figure = String.raw`\d(?:[\d,.]*\d)?`

/** Each group is the text before, between or after the figures. Spaces also match the padding of a table, and line breaks. */
function patternOf(words: string): RegExp {
  const escaped = words.replaceAll(/[$()*+.?[\\\]^{|}]/g, '\\$&').replaceAll(' ', '\\s+')
  return new RegExp(`(${escaped.split('#').join(`)${figure}(`)})`, 'g')
}

/** Throws unless the page has each passage exactly once, so that rewording can't leave an old figure behind. */
export function withFigures(page: string, quotes: readonly Quote[]): string {
  return quotes.reduce((text, [words, ...figures]) => {
    const pattern = patternOf(words)
    const found = [...text.matchAll(pattern)]
    if (found.length !== 1)
      throw new Error(`The page has "${words}" ${found.length} times. Update bench/report/quotes.ts.`)
    const [, first, ...rest] = found[0]!
    if (rest.length !== figures.length) throw new Error(`"${words}" needs ${rest.length} figures.`)
    return text.replace(pattern, () => first + rest.map((after, n) => compact(figures[n]!) + after).join(''))
  }, page)
}
