import type { Endpoint } from '../api.ts'
import { useTexts } from '../texts/texts.ts'

/** Which events an endpoint gets. A name such as `order.*` says more than a count, as long as there are few. */
export function EndpointTypes({ endpoint: { types, filter } }: { endpoint: Endpoint }) {
  const t = useTexts()
  const named =
    types === null
      ? t.allEvents
      : types.length > 3
        ? t.someTypes(types.length)
        : types.join(', ') || t.hiddenTypes
  return filter === null ? named : `${named}, ${t.filtered}`
}
