/** How many runs every engine works on at once. */
export const stepConcurrency = 50

/** Something that runs jobs in saved steps: Millrace, or one of bench/peers. */
export interface StepEngine {
  name: string
  settings: string
  /** Starts a run of so many steps, one after the other, which each return a number. */
  send(steps: number): Promise<unknown>
  /** Called when a run has saved its last step. */
  onEnd: () => void
  close(): Promise<void>
}
