import { Button, NativeSelect, Stack, TextInput } from '@mantine/core'
import type { ReactNode } from 'react'
import { client, type EventCount, type StreamInfo } from '../../api.ts'
import type { Question } from '../../parts/confirm.tsx'
import form from '../../parts/form.module.css'
import { formValues } from '../../parts/form-values.ts'
import { daysText, exactSpan } from '../../parts/format.ts'
import { invalidInput } from '../../parts/invalid-input.ts'
import { say } from '../../parts/toast.ts'
import { useCountFirst } from '../../parts/use-count-first.tsx'
import { useEdits } from '../../parts/use-edits.ts'
import { useProblems } from '../../parts/use-problems.ts'
import { useStreamRights } from './stream-rights.ts'

type Retention = StreamInfo['retention']

const leastAgeMs = 1_000
const mostAgeMs = 100 * 365.25 * 86_400_000

/** Changes how long a stream keeps its events. If that deletes some, it first says how many. */
export function RetentionForm({ stream, retention }: { stream: string; retention: Retention }): ReactNode {
  const { mayManage } = useStreamRights(stream)
  const { shown, ref, key, changesOf, previewOf, restart } = useEdits(retention, readRetention, (all) => all)
  const { start, isPending, refusal, dialog } = useCountFirst({
    count: (given: FormData) => countExpiring(stream, checked(changesOf(given))),
    ask: (events, given) => question(events, retention, previewOf(given)),
    async run(given) {
      restart(await client.stream(stream).configure(changesOf(given)))
      say('Saved.')
    },
    hasForm: true,
  })
  const problems = useProblems(refusal, ['days', 'count'])
  const { ageMs, count, keepUnread } = shown
  return (
    <>
      <form
        className={form.form}
        onSubmit={(event) => {
          event.preventDefault()
          start(new FormData(event.currentTarget))
        }}
      >
        <fieldset key={key} ref={ref} disabled={!mayManage} style={{ display: 'contents' }}>
          <div className={form.pair}>
            <TextInput
              name="days"
              label="Days"
              description="Or a time such as 12 h. Empty: no limit"
              defaultValue={daysText(ageMs)}
              error={problems.at('days')}
            />
            <TextInput
              name="count"
              label="Newest events"
              description="Empty: no limit"
              inputMode="numeric"
              defaultValue={count ?? ''}
              error={problems.at('count')}
            />
          </div>
          <NativeSelect
            name="keepUnread"
            defaultValue={String(keepUnread)}
            label="Keep unread events"
            description="How long an expired event waits for a consumer or a webhook that has yet to receive it"
            data={[
              { value: 'null', label: 'Up to 90 days, except for disabled webhooks' },
              { value: 'true', label: 'Until all have received it' },
              { value: 'false', label: 'Not at all: they miss it' },
            ]}
          />
        </fieldset>
        {problems.rest !== null && (
          <p className={form.problem} role="alert">
            {problems.rest}
          </p>
        )}
        {mayManage && (
          <div>
            <Button type="submit" loading={isPending}>
              Save
            </Button>
          </div>
        )}
      </form>
      {dialog}
    </>
  )
}

function readRetention(given: FormData): Retention {
  const { duration, number, json } = formValues(given)
  return { ageMs: duration('days'), count: number('count'), keepUnread: json('keepUnread') as boolean | null }
}

/** Many programs take 0 for “no limit”, but here it would delete every event. @throws INVALID_INPUT */
function checked(changes: Partial<Retention>): Partial<Retention> {
  const { ageMs = null, count = null } = changes
  if (ageMs !== null && (ageMs < leastAgeMs || ageMs > mostAgeMs))
    throw invalidInput('days', 'must be from 1 second to 100 years. For no limit, leave it empty')
  if (count !== null && (!Number.isSafeInteger(count) || count < 1))
    throw invalidInput('count', 'must be a whole number, at least 1. For no limit, leave it empty')
  return changes
}

/** Null: the changes cost no event. */
async function countExpiring(stream: string, changes: Partial<Retention>): Promise<EventCount | null> {
  const { retention } = await client.stream(stream).info()
  const next = { ...retention, ...changes }
  const before = reachOf(retention)
  if (reachOf(next).every((reach, at) => reach >= before[at]!)) return null
  const limits = { ageMs: next.ageMs ?? undefined, count: next.count ?? undefined }
  const counted = await client.stream(stream).previewRetention(limits)
  return counted.events > 0 ? counted : null
}

/** A number for each field: the lower one keeps less. */
function reachOf({ ageMs, count, keepUnread }: Retention): number[] {
  return [ageMs ?? Infinity, count ?? Infinity, [false, null, true].indexOf(keepUnread)]
}

function question(events: string, retention: Retention, changes: Partial<Retention>): Question {
  const { ageMs, keepUnread } = { ...retention, ...changes }
  return {
    title: `Delete ${events}?`,
    body: (
      <Stack gap="xs">
        <p>With these limits, the stream loses {events}, and more as they expire. It cannot be undone.</p>
        {retention.ageMs === null && ageMs !== null && (
          <p>
            A first age limit counts from now, so it leaves the existing events for another {exactSpan(ageMs)}
            .
          </p>
        )}
        <p>
          {keepUnread === false
            ? 'Webhooks and consumers that have yet to receive them will miss them.'
            : `Unread events first wait for their readers${keepUnread ? '' : ' for up to 90 days, but not for a disabled webhook'}.`}
        </p>
      </Stack>
    ),
    confirm: 'Save and delete',
    danger: true,
  }
}
