import { Autocomplete, Button, Checkbox, Textarea } from '@mantine/core'
import { useState, type ReactNode } from 'react'
import { client, type Run, type RunStep } from '../../api.ts'
import { Action } from '../../parts/action.tsx'
import { DialogForm } from '../../parts/dialog-form.tsx'
import { formValues } from '../../parts/form-values.ts'
import form from '../../parts/form.module.css'
import { closeIfOutdated, say } from '../../parts/toast.ts'
import { useProblems } from '../../parts/use-problems.ts'
import { useMay } from '../../shell/grant.ts'
import { runsOf } from '../jobs/run-count.ts'
import { unfinishedOf } from './children.tsx'
import { refuse } from './refusals.ts'
import { RetryFromStep } from './retry-from-step.tsx'
import { unrounded } from '../../parts/unrounded.ts'
import { useAction } from '../../parts/use-action.ts'
import { Dialog } from '../../parts/dialog.tsx'

/** What can be done with a run in its state. */
export function RunActions({ run, steps }: { run: Run; steps: RunStep[] }): ReactNode {
  const job = client.job(run.job)
  const may = useMay()
  const [isOpen, setOpen] = useState(false)
  if (run.retry !== undefined) return <Retry run={run} steps={steps} />
  if (run.endedAt !== null) return null
  const awaited = steps
    .filter(({ kind, state }) => kind === 'signal' && state === 'waiting')
    .map(({ name }) => name)
  return (
    <>
      {waitsForAttempt(run, steps) && (
        <Action
          variant="filled"
          scopes={['manage', 'publish']}
          run={async () => (await job.retry(run.id)) || refuse('notPaused')}
          done="The next attempt starts now."
        >
          Retry now
        </Action>
      )}
      {steps.some(({ state, child, children }) => state === 'waiting' && (child ?? children)) && (
        <Action
          scopes={['manage', 'publish']}
          run={async () => (await job.retry(run.id)) || refuse('noCallPaused')}
          done="The waiting attempts start now."
        >
          Retry called runs now
        </Action>
      )}
      {may('publish') && (
        <Button variant={awaited.length > 0 ? 'filled' : 'default'} onClick={() => setOpen(true)}>
          Send a signal
        </Button>
      )}
      <CancelRun run={run} steps={steps} />
      <Dialog opened={isOpen} onClose={() => setOpen(false)} title="Send a signal">
        <SignalForm run={run} awaited={awaited} close={() => setOpen(false)} />
      </Dialog>
    </>
  )
}

function waitsForAttempt({ state, error, attempts }: Run, steps: RunStep[]): boolean {
  if (state === 'queued') return error !== null && attempts > 0
  return (
    state === 'waiting' &&
    steps.some((step) => step.state === 'pending' && step.attempts > 0 && step.error !== null)
  )
}

function Retry({ run, steps }: { run: Run; steps: RunStep[] }): ReactNode {
  const fromStep = run.retry?.fromStep ?? null
  const label = steps.some(({ state }) => state === 'failed') ? 'Retry from the failed step' : 'Retry'
  return (
    <>
      {fromStep !== null && (
        <RetryFromStep run={run} fromStep={fromStep} variant="filled">
          Retry from “{fromStep}”
        </RetryFromStep>
      )}
      <Action
        variant={fromStep === null ? 'filled' : 'default'}
        scopes={['manage', 'publish']}
        run={async () => (await client.job(run.job).retry(run.id)) || refuse('notFailed')}
        done="The run continues."
      >
        {fromStep === null ? label : 'Plain retry'}
      </Action>
    </>
  )
}

function CancelRun({ run, steps }: { run: Run; steps: RunStep[] }): ReactNode {
  const hasFanOuts = steps.some(({ kind }) => kind === 'callMany')
  const hasCalls = hasFanOuts || steps.some(({ kind }) => kind === 'call')
  const [calledRuns, setCalledRuns] = useState(true)
  const body = (
    <>
      No more steps start, and it can’t be continued. What its steps have done stays done.
      {hasFanOuts && ` The runs of its step.callMany end with it: ${runsOf(unfinishedOf(run))}.`}
      {hasCalls && (
        <Checkbox
          mt="md"
          label="Also cancel the runs of step.call"
          description={calledRuns ? 'At any depth' : 'They go on, also those that are still queued'}
          checked={calledRuns}
          onChange={(event) => setCalledRuns(event.currentTarget.checked)}
        />
      )}
    </>
  )
  return (
    <Action
      run={async () => (await client.job(run.job).cancel(run.id, { calledRuns })) || refuse('ended')}
      done="The run is cancelled."
      ask={{ title: `Cancel run ${run.id}?`, body, confirm: 'End the run', danger: true }}
    >
      Cancel run
    </Action>
  )
}

function SignalForm({ run, awaited, close }: { run: Run; awaited: string[]; close: () => void }): ReactNode {
  const { mutate, isPending, error } = useAction({
    async mutationFn(given: FormData) {
      const { text, json } = formValues(given)
      const value = unrounded(json('value'), 'value')
      const outcome = await client.job(run.job).signal(run.id, text('name'), value)
      if (outcome !== 'accepted') refuse(outcome)
      say('Signal sent.')
      close()
    },
    onError: closeIfOutdated(close),
  })
  const problems = useProblems(error, ['name', 'value'])
  return (
    <DialogForm label="Send" submit={mutate} isPending={isPending} problem={problems.rest} close={close}>
      <Autocomplete
        name="name"
        label="Name"
        description="The signal is kept until the run waits for it"
        data={awaited}
        defaultValue={awaited[0]}
        error={problems.at('name')}
        required
      />
      <Textarea
        name="value"
        label="Value"
        description="JSON; empty means null"
        rows={4}
        classNames={{ input: form.code }}
        spellCheck={false}
        error={problems.at('value')}
        data-autofocus
      />
    </DialogForm>
  )
}
