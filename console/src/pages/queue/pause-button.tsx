import type { ReactNode } from 'react'
import { client } from '../../api.ts'
import { Action } from '../../parts/action.tsx'
import { useMay } from '../../shell/grant.ts'

/** Pauses or resumes a queue, or the job of that name. */
export function PauseButton({ queue, paused }: { queue: string; paused: boolean }): ReactNode {
  const may = useMay()
  if (!may('read')) return null
  return (
    <Action
      run={() => client.queue(queue).configure({ paused: !paused })}
      done={paused ? 'Resumed.' : 'Paused. Messages in progress will finish.'}
    >
      {paused ? 'Resume' : 'Pause'}
    </Action>
  )
}
