import { Group } from '@mantine/core'
import type { ReactNode } from 'react'
import type { Failure } from '../api.ts'
import { causes, explainStatus, statusWords } from './causes.ts'
import { chatCause } from './chat-cause.ts'
import { recoveryWords } from './health-words.ts'
import { LastAnswer } from './last-answer.tsx'
import { Notice } from './notice.tsx'
import { When } from './when.tsx'

/** The cause, what to do, the last answer and the next attempt. Its children are what can be done here. */
export function FailureNotice(props: {
  failure: Failure
  /** Where the requests go, if the page doesn't say so. */
  url?: string | undefined
  /** They go to Slack or Discord. */
  isChat?: boolean
  /** Other requests have succeeded since. */
  isPast?: boolean
  /** Default: red, unless it is past. */
  tone?: 'warn' | 'bad'
  children: ReactNode
}): ReactNode {
  const { failure, url, isChat, isPast, tone = isPast ? 'warn' : 'bad', children } = props
  const { cause, nextAttemptAt } = failure
  const { title, advice } = isChat ? chatCause : causes[cause]
  return (
    <Notice title={isPast ? recoveryWords.earlier : title} tone={tone}>
      <p>
        {advice}
        {!isChat && explainStatus(statusWords, failure.error)}
      </p>
      {url !== undefined && (
        <p style={{ overflowWrap: 'anywhere' }}>
          Target: <code>{url}</code>
        </p>
      )}
      <LastAnswer failure={failure} />
      <Group gap="sm" aria-live="off">
        {children}
        <p>
          {nextAttemptAt === null ? (
            'No retry is planned.'
          ) : (
            <>
              Next attempt <When at={nextAttemptAt} expected />.
            </>
          )}
        </p>
      </Group>
    </Notice>
  )
}
