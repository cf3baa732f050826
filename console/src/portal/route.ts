import { useSyncExternalStore } from 'react'
import { tokenInAddress } from './token.ts'

let hash = ''

/** A new link is in the address for a moment, and must not end the view. */
function readHash(): string {
  if (tokenInAddress() === null) hash = location.hash
  return hash
}

function subscribe(listener: () => void): () => void {
  addEventListener('hashchange', listener)
  return () => removeEventListener('hashchange', listener)
}

/** The parts of the address behind the `#`: `#/endpoints/wh_1` is `['endpoints', 'wh_1']`. */
export function useRoute(): string[] {
  return useSyncExternalStore(subscribe, readHash).replace(/^#\/?/, '').split('/')
}

export function goTo(...parts: string[]): void {
  location.hash = `/${parts.join('/')}`
}
