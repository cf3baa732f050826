const units = [
  ['day', 86_400_000],
  ['hour', 3_600_000],
  ['minute', 60_000],
  ['second', 1_000],
] as const

/** How long something takes, in the reader's language: `17 minutes`. A unit is used from two on, so that rounding loses little. */
export function localSpan(ms: number, language: string): string {
  const [unit, size] = units.find(([, size]) => ms >= 2 * size) ?? ['millisecond', 1]
  const unitDisplay = size === 1 ? 'short' : 'long'
  return Math.round(ms / size)
    .toLocaleString(language, { style: 'unit', unit, unitDisplay })
    .replace(' ', '\u00a0')
}
