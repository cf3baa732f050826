import { digest, plainUrl } from './endpoints.ts'

/** A webhook that an import has made, or would make in a dry run. */
export interface Imported {
  origin: string
  url: string
  tenant: string | null
  id: string | undefined
}

/** What the webhook of another tenant is known by. */
export type Twin = Pick<Imported, 'tenant' | 'id'>

/** Finds webhooks that have the same origin and URL, but different tenants. */
export interface Twins {
  add(webhook: Imported): void
  /** The one that was added last; undefined: there is none. */
  find(webhook: Omit<Imported, 'id'>): Twin | undefined
}

export function createTwins(): Twins {
  const latest = new Map<string, Twin[]>()
  const keyOf = ({ origin, url }: Omit<Imported, 'id'>): string =>
    digest(JSON.stringify([origin, plainUrl(url)]))
  const find: Twins['find'] = (webhook) =>
    latest.get(keyOf(webhook))?.find(({ tenant }) => tenant !== webhook.tenant)
  return {
    find,
    add(webhook) {
      // two are enough to have one of another tenant, however many share a URL
      const [own, other] = [{ tenant: webhook.tenant, id: webhook.id }, find(webhook)]
      latest.set(keyOf(webhook), other === undefined ? [own] : [own, other])
    },
  }
}
