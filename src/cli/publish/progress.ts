import type { Io } from '../io.ts'
import { createStyle } from '../style.ts'

/** A line on stderr that shows the progress of a long task; nothing if stderr is not a terminal. */
export interface Progress {
  /** `done` has the unit of the task's `total`. */
  update(state: { done: number; events: number }): void
  /** Removes the line. */
  clear(): void
}

/** Fast enough to look smooth, and slow enough to cost nothing. */
const redrawMs = 100
const barWidth = 24

export function createProgress(
  io: Io,
  task: { name: string; total: number | null; unit?: string },
): Progress {
  const { stderr } = io
  if (!stderr.isTTY) return { update() {}, clear() {} }
  const style = createStyle(stderr, io.env)
  const startedAt = io.clock.now()
  let drawnAt = Number.NEGATIVE_INFINITY
  let shown = false
  return {
    update({ done, events }) {
      const now = io.clock.now()
      if (now - drawnAt < redrawMs) return
      drawnAt = now
      shown = true
      const perSecond = Math.round(events / Math.max((now - startedAt) / 1000, 0.001))
      const count = `${grouped(events)} ${task.unit ?? 'events'}, ${grouped(perSecond)}/s`
      const bar = task.total === null ? '' : barOf(done / Math.max(task.total, 1), style.cyan)
      stderr.write(`\r\u001b[K${task.name} ${bar}${style.dim(count)}`)
    },
    clear() {
      if (shown) stderr.write('\r\u001b[K')
      shown = false
    },
  }
}

function barOf(share: number, paint: (text: string) => string): string {
  const filled = Math.min(barWidth, Math.round(share * barWidth))
  const percent = String(Math.min(100, Math.floor(share * 100))).padStart(3)
  return `${paint('█'.repeat(filled))}${'░'.repeat(barWidth - filled)} ${percent} % `
}

function grouped(value: number): string {
  return value.toLocaleString('en-US')
}
