import type { JsonSafe } from '../base/errors/millrace-error.ts'

/** The problem document in a response's body; undefined: it isn't Millrace's. A `code` alone doesn't tell: gateways have one, too. */
export function ownProblem(text: string): { [key: string]: JsonSafe } | undefined {
  try {
    const value = JSON.parse(text) as { [key: string]: JsonSafe }
    return typeof value.detail === 'string' && /^[A-Z_]+$/.test(String(value.code)) ? value : undefined
  } catch {
    return undefined
  }
}
