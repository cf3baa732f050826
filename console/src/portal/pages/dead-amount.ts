import type { Endpoint } from '../api.ts'

/** How many of an endpoint's events were given up: `12`, or `10,000+`. */
export function deadAmount({ dead, deliveriesCapped }: Endpoint, language: string): string {
  return `${dead.toLocaleString(language)}${deliveriesCapped && dead >= 10_000 ? '+' : ''}`
}
