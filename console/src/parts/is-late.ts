/** Whether a wait has lasted long enough to be news. The manual's alert has the same limit. */
export function isLate(lagMs: number): boolean {
  return lagMs > 60_000
}
