import '@mantine/core/styles/Progress.layer.css'
import { Button, Progress } from '@mantine/core'
import { useState } from 'react'
import { Action } from './action.tsx'
import css from './bulk.module.css'
import type { Question } from './confirm.tsx'
import { count } from './format.ts'
import { say, sayProblem } from './toast.ts'

/** So many requests are on their way at once. */
const atOnce = 4

/** What can be done with all that is selected. `run` is called for parts of it, one after the other. */
export interface BulkAction<Id> {
  label: string
  /** `Retried`: said with the number when it is done. */
  done: string
  /** How many one request takes. Default 1. */
  size?: number
  ask?: Question
  /** If it may find only some of them, it returns how many. */
  run: (ids: Id[]) => Promise<unknown>
}

/** Stands above a list in which something is selected: what can be done, and then how far it is. */
export function Bulk<Id>({
  ids,
  actions,
  clear,
}: {
  ids: Id[]
  actions: BulkAction<Id>[]
  clear: () => void
}) {
  const [progress, setProgress] = useState<{ done: number; of: number }>()
  if (ids.length === 0 && progress === undefined) return null
  const start = async ({ run, done, size = 1 }: BulkAction<Id>): Promise<void> => {
    setProgress({ done: 0, of: ids.length })
    let found = 0
    const problems = await inParts(ids, {
      size,
      async run(part) {
        const result = await run(part)
        found += typeof result === 'number' ? result : part.length
      },
      onDone: (done) => setProgress({ done, of: ids.length }),
    })
    setProgress(undefined)
    // the selection stays for a second press
    if (problems.length > 0 && found === 0) throw problems[0]
    clear()
    say(`${done} ${count(found)}${found < ids.length ? ` of ${count(ids.length)}` : ''}.`)
    if (problems.length > 0) sayProblem(problems[0])
  }
  const isBusy = progress !== undefined
  return (
    <div className={css.bar} role="status">
      <strong>
        {isBusy ? `${count(progress.done)} of ${count(progress.of)}` : `${count(ids.length)} selected`}
      </strong>
      {actions.map((action) => (
        <Action key={action.label} run={() => start(action)} ask={action.ask} disabled={isBusy}>
          {action.label}
        </Action>
      ))}
      {isBusy ? (
        <Progress value={(progress.done / progress.of) * 100} aria-label="Progress" />
      ) : (
        <Button variant="subtle" onClick={clear}>
          Clear
        </Button>
      )}
    </div>
  )
}

/** Returns what failed; the rest goes on. */
async function inParts<Id>(
  ids: readonly Id[],
  {
    size,
    run,
    onDone,
  }: { size: number; run: (ids: Id[]) => Promise<unknown>; onDone: (done: number) => void },
): Promise<unknown[]> {
  const parts = Array.from({ length: Math.ceil(ids.length / size) }, (_, part) =>
    ids.slice(part * size, (part + 1) * size),
  )
  const problems: unknown[] = []
  let done = 0
  const work = async (): Promise<void> => {
    for (let part = parts.shift(); part !== undefined; part = parts.shift()) {
      await run(part).catch((error: unknown) => problems.push(error))
      onDone((done += part.length))
    }
  }
  await Promise.all(Array.from({ length: atOnce }, work))
  return problems
}
