import type { Client } from 'millrace/client'
import { useRef, useState, type ReactNode } from 'react'
import css from './redrive.module.css'

/** Sends all dead letters of a webhook again. */
export interface Redrive {
  /** After an error, the next call continues, so it leaves out what has died again. */
  run: () => Promise<void>
  /** How far it is; null: it isn't running. */
  progress: ReactNode
}

/** What the progress bars say. */
export interface Wording {
  language: string
  queued: (done: string, total: string) => string
  unsent: (count: string) => string
}

export const english: Wording = {
  language: 'en',
  queued: (done, total) => `${done} of ${total} queued. Keep this page open.`,
  unsent: (count) => `Events still to be sent: ${count}`,
}

export function useRedrive(
  { webhooks }: Client,
  id: string,
  { language, queued }: Wording = english,
): Redrive {
  const [counts, setCounts] = useState<{ done: number; total: number } | null>(null)
  const unfinished = useRef(new Map<string, Date>()).current
  async function run(): Promise<void> {
    try {
      await webhooks.redrive(id, {
        until: unfinished.get(id),
        onProgress({ redriven, remaining, until }) {
          unfinished.set(id, new Date(until))
          if (remaining > 0) setCounts({ done: redriven, total: redriven + remaining })
        },
      })
      unfinished.delete(id)
    } finally {
      setCounts(null)
    }
  }
  const progress = counts && (
    <label className={css.progress}>
      <progress value={counts.done} max={counts.total} />
      {queued(counts.done.toLocaleString(language), counts.total.toLocaleString(language))}
    </label>
  )
  return { run, progress }
}
