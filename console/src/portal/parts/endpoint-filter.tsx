import { Json } from '../../parts/json.tsx'
import { linesOf } from '../../parts/json-text.ts'
import type { Endpoint } from '../api.ts'
import { useTexts } from '../texts/texts.ts'
import css from './endpoint-filter.module.css'

/** Why some events never arrive. Only the operator can set a filter. */
export function EndpointFilter({ endpoint: { filter } }: { endpoint: Endpoint }) {
  const t = useTexts()
  if (filter === null) return null
  return (
    <section className={css.filter}>
      <p>{t.filterHelp}</p>
      <Json text={linesOf(filter)} exact />
    </section>
  )
}
