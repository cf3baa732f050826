import type { KnownArguments } from '../base/errors/unknown-options.ts'

/**
 * Refuses an unknown option of `millrace/live`, whose options are flat. `assertArguments` would make that entry point over half
 * as large again.
 *
 * @throws TypeError
 */
export function assertLiveOptions([known]: KnownArguments, options: object): void {
  const fields: Record<string, unknown> = Object(known)
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || fields[name] === 1) continue
    const names = Object.keys(fields).filter((one) => fields[one] === 1)
    throw new TypeError(`${name} is not a known field: ${fields[name] ?? `use ${names.join(', ')}`}`)
  }
}
