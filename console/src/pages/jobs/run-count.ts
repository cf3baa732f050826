import { count } from '../../parts/format.ts'

/** @param isPart there may be more */
export function runsOf(number: number, isPart = false): string {
  if (isPart) return `${count(number)}+ runs`
  return number === 1 ? '1 run' : `${count(number)} runs`
}
