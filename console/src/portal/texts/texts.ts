import { createContext, useContext } from 'react'
import { en, type Texts } from './en.ts'

const others: Record<string, () => Promise<{ texts: Texts }>> = {
  de: () => import('./de.ts'),
  es: () => import('./es.ts'),
  fr: () => import('./fr.ts'),
}

/** The texts in the link's language, or in the first of the browser's that there is, else in English. */
export async function loadTexts(ofLink: string | null | undefined): Promise<Texts> {
  const wanted = ofLink ? [ofLink] : navigator.languages
  for (const language of wanted.map((tag) => tag.split('-')[0] ?? '')) {
    if (language === 'en') return en
    const load = others[language]
    if (load !== undefined) return (await load()).texts
  }
  return en
}

export const TextsContext = createContext(en)

export function useTexts(): Texts {
  return useContext(TextsContext)
}
