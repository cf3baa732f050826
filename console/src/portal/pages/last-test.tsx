import type { ReactNode } from 'react'
import { Status } from '../../parts/status.tsx'
import type { Endpoint } from '../api.ts'
import list from '../parts/list.module.css'
import { Time } from '../parts/time.tsx'
import { useEndpointTexts } from '../texts/endpoint-texts.ts'
import { useTexts } from '../texts/texts.ts'

/** When the endpoint was last tested, by whomever, and how that ended. */
export function LastTest({ test }: { test: NonNullable<Endpoint['lastTest']> }): ReactNode {
  const { delivered, status, error, at } = test
  const t = useTexts()
  const words = useEndpointTexts()
  return (
    <p className={list.quiet}>
      <Status tone={delivered ? 'good' : 'bad'}>
        {delivered ? words.lastTestWorked : words.lastTestFailed}
      </Status>
      {` · ${status === undefined ? (error ?? t.noResponse) : t.answered(status)} · `}
      <Time at={at} />
    </p>
  )
}
