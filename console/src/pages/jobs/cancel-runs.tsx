import { Button, Checkbox, TextInput } from '@mantine/core'
import { MillraceError } from 'millrace/errors'
import { useState, type ReactNode } from 'react'
import { client, type EventCount } from '../../api.ts'
import { DialogForm } from '../../parts/dialog-form.tsx'
import { say } from '../../parts/toast.ts'
import { useCountFirst } from '../../parts/use-count-first.tsx'
import { useProblems } from '../../parts/use-problems.ts'
import { useMay } from '../../shell/grant.ts'
import { Dialog } from '../../parts/dialog.tsx'
import { runsOf } from './run-count.ts'

type Selection = Parameters<ReturnType<typeof client.job>['cancelAll']>[0]

/** For each state. After them, the count is a minimum. */
const mostPages = 10

/** Cancels the unfinished runs of a job that have a key or a tenant. */
export function CancelRuns({ job }: { job: string }): ReactNode {
  const may = useMay()
  const [isOpen, setOpen] = useState(false)
  if (!may('manage')) return null
  return (
    <>
      <Button variant="default" onClick={() => setOpen(true)}>
        Cancel runs
      </Button>
      <Dialog opened={isOpen} onClose={() => setOpen(false)} title="Cancel the runs of a key or a tenant">
        <CancelForm job={job} close={() => setOpen(false)} />
      </Dialog>
    </>
  )
}

function CancelForm({ job, close }: { job: string; close: () => void }): ReactNode {
  const { start, isPending, refusal, dialog } = useCountFirst({
    unit: 'run',
    async count(given: FormData, isConfirmed) {
      const counted = await countUnfinished(job, selectionIn(given))
      if (counted.events === 0 && !counted.capped && !isConfirmed)
        throw new MillraceError('INVALID_INPUT', 'No unfinished run of this job matches.')
      return counted
    },
    ask: (runs) => ({
      title: `End ${runs}?`,
      body: `This ends ${runs} of this job. It cannot be undone.`,
      confirm: `End ${runs}`,
      danger: true,
    }),
    async run(given) {
      const ended = await client
        .job(job)
        .cancelAll(selectionIn(given), { calledRuns: given.has('calledRuns') })
      say(
        ended === 0
          ? 'These runs have already ended.'
          : `${runsOf(ended)} ${ended === 1 ? 'is' : 'are'} cancelled.`,
      )
      close()
    },
    hasForm: true,
  })
  const problems = useProblems(refusal, ['key', 'tenant'])
  return (
    <>
      <DialogForm label="Count the runs" submit={start} isPending={isPending} problem={problems.rest}>
        <p>
          Every queued, running and waiting run that matches ends, and can’t be continued. What its steps have
          done stays done.
        </p>
        <TextInput
          name="key"
          label="Key"
          description="The key that orders the runs, not a dedupe key"
          error={problems.at('key')}
          data-autofocus
        />
        <TextInput
          name="tenant"
          label="Tenant"
          description="With a key, a run has to have both"
          error={problems.at('tenant')}
        />
        <Checkbox
          name="calledRuns"
          label="Also cancel the runs of their step.call"
          description="At any depth. Those of step.callMany always end"
          defaultChecked
        />
      </DialogForm>
      {dialog}
    </>
  )
}

/** @throws INVALID_INPUT */
function selectionIn(given: FormData): Selection {
  const [key, tenant] = [String(given.get('key')), String(given.get('tenant')).trim()]
  if (key === '' && tenant === '') throw new MillraceError('INVALID_INPUT', 'Enter a key, a tenant, or both.')
  return { ...(key !== '' && { key }), ...(tenant !== '' && { tenant }) } as Selection
}

async function countUnfinished(job: string, selection: Selection): Promise<EventCount> {
  // a run that changes its state meanwhile can be in two lists
  const ids = new Set<number>()
  async function hasMore(state: 'queued' | 'running' | 'waiting'): Promise<boolean> {
    let after: string | undefined
    for (let pages = 0; pages < mostPages; pages++) {
      const { runs, next } = await client.job(job).list({ ...selection, state, after, limit: 100 })
      for (const { id } of runs) ids.add(id)
      if (next === null) return false
      after = next
    }
    return true
  }
  const rests = await Promise.all([hasMore('queued'), hasMore('running'), hasMore('waiting')])
  return { events: ids.size, capped: rests.includes(true) }
}
