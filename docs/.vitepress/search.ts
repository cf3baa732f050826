import type { DefaultTheme } from 'vitepress'

/** VitePress sends these functions to the browser as text, so they can use nothing outside of themselves. */
export const miniSearch: DefaultTheme.LocalSearchOptions['miniSearch'] = {
  options: {
    // `rateLimit`, `--rate-limit` and "rate limit" have the same words, and "ratelimit" finds the first
    tokenize: (text) =>
      (text.replace(/&#?\w+;/g, ' ').match(/[\p{L}\p{N}]+/gu) ?? []).flatMap((word) => {
        const parts = word.split(/(?<=[a-z])(?=[A-Z])/)
        return parts.length > 1 ? [word, ...parts] : parts
      }),
    // a plural finds its singular, and "polling" finds "polls"
    processTerm: (term) =>
      term
        .toLowerCase()
        .replace(/(?<=..)ies$/, 'y')
        .replace(/(?<=ss|tch|x)es$|(?<=..[^su])s$/, '')
        .replace(/(?<=....)ing$/, ''),
  },
  searchOptions: {
    prefix: (term, index, terms) => term.length > 3 || index === terms.length - 1,
    // in a short word, one other letter makes another word
    fuzzy: (term) => (term.length > 6 ? 0.15 : false),
    boost: { title: 4, text: 2, titles: 2 },
    // a call with many options is a long section, and no worse a result for that
    bm25: { k: 1.2, b: 0.4, d: 0.5 },
    boostDocument: (page: string) => {
      if (page.includes('/contributing/')) return 0.2
      // most calls of the library are also a route and a command
      return /\/reference\/(?:endpoints|cli)/.test(page) ? 0.7 : 1
    },
    // Sections with all the words come before those with some. This is the only hook that sees a whole result before the sort.
    filter: (result) => {
      result.score *= 10 ** result.queryTerms.length
      return true
    },
  },
}
