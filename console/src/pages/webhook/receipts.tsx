import type { ReactNode } from 'react'
import type { Delivery } from '../../api.ts'
import { fullTime } from '../../parts/format.ts'
import { Status } from '../../parts/status.tsx'
import table from '../../parts/table.module.css'
import css from './webhook.module.css'

/** Each time that an event has arrived, and at which URL. */
export function Receipts({ state, receipts }: Pick<Delivery, 'state' | 'receipts'>): ReactNode {
  if (state !== 'delivered' && receipts.length === 0) return null
  return (
    <section>
      <h3>Receipts</h3>
      {receipts.length === 0 ? (
        <p className={table.quiet}>None: it was delivered before Millrace kept receipts.</p>
      ) : (
        <ol className={css.attempts} aria-label="Receipts">
          {receipts.map(({ at, status, attempt, url }) => (
            <li key={at}>
              <p className={css.facts}>
                <Status tone="good">Response {status}</Status>
                <time dateTime={at}>{fullTime(new Date(at))}</time>
                <span>attempt {attempt}</span>
              </p>
              <p className={css.receiptUrl}>{url}</p>
            </li>
          ))}
        </ol>
      )}
    </section>
  )
}
