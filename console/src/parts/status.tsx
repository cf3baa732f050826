import type { ReactNode } from 'react'
import css from './status.module.css'

export type Tone = 'good' | 'busy' | 'warn' | 'bad' | 'off'

/** A state in a word, and a dot for those who skim. */
export function Status({ tone, children }: { tone: Tone; children: ReactNode }) {
  return <span className={`${css.status} ${css[tone]}`}>{children}</span>
}
