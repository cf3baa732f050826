import { useId, type PointerEvent } from 'react'
import { count } from './format.ts'
import css from './chart.module.css'

interface ChartProps {
  /** One for each step of time. */
  counts: readonly number[]
  /** Drawn in red, in front. */
  failed?: readonly number[]
  /** All of it, in words. */
  label: string
  timeOf: (step: number) => string
  /** The step under the pointer. */
  pointed: number | undefined
  point: (step: number | undefined) => void
}

/** Each step is one wide; the picture is stretched to its place. */
const height = 100

/** A number over time, as an area. */
export function Chart({ counts, failed, label, timeOf, pointed, point }: ChartProps) {
  const shade = useId()
  const steps = counts.length
  const most = roundUp(Math.max(...counts, ...(failed ?? [])))
  const y = (value: number): number => height - (value / most) * height
  const drawn = withoutFalseDrop(counts)
  const line = drawn.map((value, step) => `${step + 0.5} ${y(value)}`).join('L')
  const follow = ({ currentTarget, clientX }: PointerEvent): void => {
    const { left, width } = currentTarget.getBoundingClientRect()
    point(Math.min(steps - 1, Math.max(0, Math.floor(((clientX - left) / width) * steps))))
  }
  return (
    <>
      <div className={css.plot} onPointerMove={follow} onPointerLeave={() => point(undefined)}>
        <svg viewBox={`0 0 ${steps} ${height}`} preserveAspectRatio="none" role="img" aria-label={label}>
          <linearGradient id={shade} x1="0" y1="0" x2="0" y2="1">
            <stop offset="0" className={css.dense} />
            <stop offset="1" className={css.thin} />
          </linearGradient>
          <path d={`M0.5 ${height}L${line}L${drawn.length - 0.5} ${height}Z`} fill={`url(#${shade})`} />
          <path className={css.line} d={`M${line}`} />
          <path
            className={css.failed}
            d={failed?.map((value, step) => bar(step, height - y(value))).join('')}
          />
          {pointed !== undefined && (
            <path className={css.guide} d={`M${pointed + 0.5} 0V${height}`} aria-hidden />
          )}
        </svg>
        <span className={css.top}>{count(most)}</span>
      </div>
      <div className={css.times} aria-hidden>
        {[0, 0.25, 0.5, 0.75, 1].map((part) => (
          <span key={part}>{timeOf(Math.round(part * (steps - 1)))}</span>
        ))}
      </div>
    </>
  )
}

/** The last step has only begun: it is drawn once it has as much as the one before. */
function withoutFalseDrop(counts: readonly number[]): readonly number[] {
  const [before = 0, last = 0] = counts.slice(-2)
  return last < before ? counts.slice(0, -1) : counts
}

/** One in a busy hour can still be seen. */
function bar(step: number, tall: number): string {
  return tall === 0 ? '' : `M${step + 0.2} ${height}v${-Math.max(tall, 2.5)}h0.6V${height}Z`
}

/** The next round number: 10, 15, 20, 30, 50 … */
function roundUp(value: number): number {
  const power = 10 ** Math.floor(Math.log10(Math.max(value, 10)))
  return [1, 1.5, 2, 3, 5, 7.5, 10].map((factor) => factor * power).find((top) => top >= value) ?? 10 * power
}
