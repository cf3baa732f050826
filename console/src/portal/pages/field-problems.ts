import { isMillraceError } from 'millrace/errors'
import type { ProblemTexts } from '../texts/problem-texts.ts'
import { typesIn } from './types-field.tsx'

/** Explains why the form's URL or types were refused. The server only names the field in a way that a program can read. */
export function fieldProblems(
  words: ProblemTexts,
  error: Error | null,
  given?: FormData,
): { url?: string; types?: string } {
  if (!isMillraceError(error) || given === undefined) return {}
  const { code, details } = error
  const field = String(details.field)
  if (field === 'url')
    return { url: code === 'INVALID_INPUT' ? urlMistake(words, String(given.get('url'))) : words.badUrl }
  if (field.startsWith('types'))
    return {
      types: code === 'INVALID_INPUT' ? typesMistake(words, typesIn(given) ?? []) : words.typeNotOffered,
    }
  return {}
}

function urlMistake(words: ProblemTexts, url: string): string {
  if (!/^https?:/i.test(url)) return words.badUrl
  if (url.includes('#')) return words.urlWithFragment
  // the limit also holds once other characters than ASCII are percent-encoded
  const encoded = url.replace(/[^ -~]+/g, (text) => '%00'.repeat(new Blob([text]).size))
  return encoded.length > 2048 ? words.longUrl : words.malformedUrl
}

function typesMistake(words: ProblemTexts, types: string[]): string {
  if (types.length === 0) return words.chooseOne
  if (types.some((type) => type.slice(0, -1).includes('*'))) return words.misplacedStar
  return types.length > 100 || types.some(({ length }) => length > 256)
    ? words.tooManyTypes
    : words.unknownType
}
