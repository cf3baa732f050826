import { Button, Checkbox, TextInput } from '@mantine/core'
import { useState } from 'react'
import { invalidInput } from '../../parts/invalid-input.ts'
import { client, type QueueStats } from '../../api.ts'
import { NewSecret } from '../../parts/new-secret.tsx'
import form from '../../parts/form.module.css'
import { formValues } from '../../parts/form-values.ts'
import { Panel } from '../../parts/page.tsx'
import { ShownOnce } from '../../parts/shown-once.tsx'
import { useEdits } from '../../parts/use-edits.ts'
import { useProblems } from '../../parts/use-problems.ts'
import { say } from '../../parts/toast.ts'
import { useMay } from '../../shell/grant.ts'
import { useAction } from '../../parts/use-action.ts'

const secondMs = 1_000
const defaultTimeoutMs = 30_000
type StartField = 'startLimit' | 'keyStartLimit'
const fields = [
  'target.url',
  'target.timeoutMs',
  'concurrency',
  'keyConcurrency',
  'rateLimit',
  'keyRateLimit',
  ...['startLimit.starts', 'startLimit.perMs', 'keyStartLimit.starts', 'keyStartLimit.perMs'],
]

/** Where the messages of a queue are sent, and how many at once. */
export function Settings({ stats }: { stats: QueueStats }) {
  const may = useMay()
  const { shown, key, ref, changesOf, restart } = useEdits(withTarget(stats), valuesOf)
  const { target, concurrency, keyConcurrency, keyOrder, rateLimit, keyRateLimit } = shown
  const [made, setMade] = useState<{ secret: string; publicKey?: string }>()
  const { mutate, isPending, error } = useAction({
    async mutationFn(given: FormData) {
      const queue = client.queue(stats.name)
      return queue.configure(changeOf(changesOf(given), await queue.stats()))
    },
    onSuccess({ secret, publicKey, ...saved }) {
      restart(withTarget({ ...stats, ...saved }))
      if (secret !== undefined) setMade({ secret, publicKey })
      say('Saved.')
    },
  })
  const problems = useProblems(error, fields)
  const limit = (field: string, label: string, description: string, value: number | null) => (
    <TextInput
      name={field}
      label={label}
      description={description}
      inputMode="decimal"
      pattern="\d*\.?\d*"
      defaultValue={value ?? ''}
      error={problems.at(field)}
    />
  )
  const starts = (field: StartField, label: string, periodLabel: string, description: string) => (
    <div className={form.pair}>
      {limit(`${field}.starts`, label, description, shown[field]?.starts ?? null)}
      {limit(
        `${field}.perMs`,
        periodLabel,
        'Any period of this length, such as 3600 for an hour',
        shown[field] && shown[field].perMs / secondMs,
      )}
    </div>
  )
  return (
    <Panel title="Target and limits">
      <form
        className={form.form}
        onSubmit={(event) => {
          event.preventDefault()
          mutate(new FormData(event.currentTarget))
        }}
      >
        <fieldset key={key} ref={ref} disabled={!may('manage', 'read')} style={{ display: 'contents' }}>
          <TextInput
            name="url"
            label="Target"
            description="Millrace sends each message to this URL. Leave empty if workers claim them"
            placeholder="https://app.example.com/api/jobs"
            defaultValue={target?.url ?? ''}
            error={problems.at('target.url')}
          />
          <TextInput
            name="timeout"
            label="Timeout in seconds"
            description="Empty: 30"
            inputMode="decimal"
            pattern="\d*\.?\d*"
            defaultValue={target === null ? '' : target.timeoutMs / secondMs}
            error={problems.at('target.timeoutMs')}
          />
          <div className={form.pair}>
            {limit('concurrency', 'Concurrency', 'Messages at the same time. Empty: no limit', concurrency)}
            {limit(
              'keyConcurrency',
              'Concurrency per key',
              'The same, for each key. Empty: one',
              keyConcurrency,
            )}
          </div>
          <Checkbox
            name="keyOrder"
            label="Keep the order of each key"
            description="Off: a message that waits lets the next one go. With more than one at a time, a key has no order"
            defaultChecked={keyOrder}
          />
          <div className={form.pair}>
            {limit('rateLimit', 'Rate limit', 'Attempts started per second. Empty: no such limit', rateLimit)}
            {limit(
              'keyRateLimit',
              'Rate limit per key',
              'The same, for each key. Empty: no such limit',
              keyRateLimit,
            )}
          </div>
          {starts(
            'startLimit',
            'First starts',
            'Period in seconds',
            'In any period, without retries and continued runs. Empty: no such limit',
          )}
          {starts(
            'keyStartLimit',
            'First starts per key',
            'Period per key in seconds',
            'The same, for each key. Empty: no such limit',
          )}
        </fieldset>
        {problems.rest !== null && (
          <p className={form.problem} role="alert">
            {problems.rest}
          </p>
        )}
        {may('manage') ? (
          <div>
            <Button type="submit" loading={isPending}>
              Save
            </Button>
          </div>
        ) : (
          <p className={form.note}>To change these settings, you need the scope “manage”.</p>
        )}
      </form>
      {made !== undefined && (
        <ShownOnce title="The target’s signing secret" close={() => setMade(undefined)}>
          <NewSecret made={made} />
        </ShownOnce>
      )}
    </Panel>
  )
}

/** Completes the user's changes with the current settings where the server would otherwise reset those. */
function changeOf({ url, timeoutMs, ...limits }: Partial<ReturnType<typeof valuesOf>>, now: QueueStats) {
  const change = {
    ...(limits.rateLimit !== undefined && { startLimit: now.startLimit }),
    ...(limits.keyRateLimit !== undefined && { keyStartLimit: now.keyStartLimit }),
    ...limits,
  }
  if (url === undefined && timeoutMs === undefined) return change
  if (url === '') return { ...change, target: null }
  url ??= now.target?.url
  if (url === undefined) throw invalidInput('target.timeoutMs', 'needs a target, and the queue has none now')
  return { ...change, target: { url, timeoutMs: timeoutMs ?? now.target?.timeoutMs ?? defaultTimeoutMs } }
}

/** The form has a value for each part of the target. */
function withTarget(stats: QueueStats): QueueStats & { url: string; timeoutMs: number } {
  return { ...stats, url: stats.target?.url ?? '', timeoutMs: stats.target?.timeoutMs ?? defaultTimeoutMs }
}

function valuesOf(given: FormData) {
  const { text, number } = formValues(given)
  const seconds = number('timeout')
  const startLimit = (field: StartField) => {
    const [starts, period] = [number(`${field}.starts`), number(`${field}.perMs`)]
    if (starts === null) return null
    if (period === null) throw invalidInput(`${field}.perMs`, 'is required')
    return { starts, perMs: Math.round(period * secondMs) }
  }
  return {
    url: text('url'),
    timeoutMs: seconds === null ? defaultTimeoutMs : Math.round(seconds * secondMs),
    concurrency: number('concurrency'),
    keyConcurrency: number('keyConcurrency'),
    rateLimit: number('rateLimit'),
    keyRateLimit: number('keyRateLimit'),
    keyOrder: given.has('keyOrder'),
    startLimit: startLimit('startLimit'),
    keyStartLimit: startLimit('keyStartLimit'),
  }
}
