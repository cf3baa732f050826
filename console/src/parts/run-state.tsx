import type { ReactNode } from 'react'
import type { Run } from '../api.ts'
import { Status, type Tone } from './status.tsx'

/** The state of a run, in a word. */
export const runStates: Record<Run['state'], [Tone, string]> = {
  queued: ['off', 'Queued'],
  running: ['busy', 'Running'],
  waiting: ['warn', 'Waiting'],
  succeeded: ['good', 'Succeeded'],
  failed: ['bad', 'Failed'],
  cancelled: ['off', 'Cancelled'],
}

export function RunState({ state }: Pick<Run, 'state'>): ReactNode {
  return <Status tone={runStates[state][0]}>{runStates[state][1]}</Status>
}
