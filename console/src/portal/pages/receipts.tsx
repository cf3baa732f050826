import type { ReactNode } from 'react'
import { Status } from '../../parts/status.tsx'
import type { Delivery } from '../api.ts'
import list from '../parts/list.module.css'
import { Time } from '../parts/time.tsx'
import { useEndpointTexts } from '../texts/endpoint-texts.ts'
import { useTexts } from '../texts/texts.ts'
import css from './endpoint.module.css'

/** Each time that an event has arrived, and at which URL. */
export function Receipts({ state, receipts }: Pick<Delivery, 'state' | 'receipts'>): ReactNode {
  const t = useTexts()
  const words = useEndpointTexts()
  if (state !== 'delivered' && receipts.length === 0) return null
  return (
    <section>
      <h3>{words.receipts}</h3>
      {receipts.length === 0 ? (
        <p className={list.quiet}>{words.noReceipt}</p>
      ) : (
        <ol className={css.attempts} aria-label={words.receipts}>
          {receipts.map(({ at, status, attempt, url }) => (
            <li key={at}>
              <div className={css.line}>
                <Status tone="good">{t.answered(status)}</Status>
                <span>
                  {t.attempt(attempt)}, <Time at={at} />
                </span>
              </div>
              <p className={list.mono}>{url}</p>
            </li>
          ))}
        </ol>
      )}
    </section>
  )
}
