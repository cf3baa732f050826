import { Button, Checkbox, TextInput } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { MillraceError } from 'millrace/errors'
import { useState, type ReactNode } from 'react'
import { client } from '../../api.ts'
import { DialogForm } from '../../parts/dialog-form.tsx'
import { say } from '../../parts/toast.ts'
import { useProblems } from '../../parts/use-problems.ts'
import { useMay } from '../../shell/grant.ts'
import { useAction } from '../../parts/use-action.ts'
import { Dialog } from '../../parts/dialog.tsx'
import { runsOf, useRecount } from './run-count.ts'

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

/** The first press counts the runs, and the second one ends them. */
function CancelForm({ job, close }: { job: string; close: () => void }): ReactNode {
  const [selection, select] = useState<Selection>()
  const counted = useQuery({
    queryKey: ['job', job, 'unfinished', selection],
    queryFn: ({ signal }) => countUnfinished(job, selection!, signal),
    enabled: selection !== undefined,
    placeholderData: undefined,
    refetchInterval: false,
    gcTime: 0,
  })
  const found = counted.data
  const recount = useRecount()
  const { mutate, isPending, error, reset } = useAction({
    async mutationFn(given: FormData) {
      const { count, isPart } = found!
      if (!isPart) await recount.check(count, async () => (await countUnfinished(job, selection!)).count)
      const ended = await client.job(job).cancelAll(selection!, { calledRuns: given.has('calledRuns') })
      if (ended === 0) throw new MillraceError('NOT_FOUND', 'These runs have already ended.')
      say(`${runsOf(ended)} ${ended === 1 ? 'is' : 'are'} cancelled.`)
      close()
    },
  })
  const runs =
    found && (found.count > 0 || found.isPart) && runsOf(found.count, found.isPart || recount.isGrowing)
  function submit(given: FormData): void {
    if (runs) return mutate(given)
    if (selection !== undefined) return void counted.refetch()
    const [key, tenant] = [String(given.get('key')), String(given.get('tenant')).trim()]
    select({ ...(key !== '' && { key }), ...(tenant !== '' && { tenant }) } as Selection)
  }
  function forget(): void {
    select(undefined)
    reset()
  }
  const problems = useProblems(error ?? counted.error, ['key', 'tenant'])
  return (
    <DialogForm
      label={runs ? `End ${runs}` : 'Count the runs'}
      submit={submit}
      isPending={isPending || counted.isLoading}
      problem={problems.rest}
      close={close}
    >
      <p>
        Every queued, running and waiting run that matches ends, and can’t be continued. What its steps have
        done stays done.
      </p>
      <TextInput
        name="key"
        label="Key"
        description="The key that orders the runs, not a dedupe key"
        error={problems.at('key')}
        onChange={forget}
        readOnly={isPending}
        data-autofocus
      />
      <TextInput
        name="tenant"
        label="Tenant"
        description="With a key, a run has to have both"
        error={problems.at('tenant')}
        onChange={forget}
        readOnly={isPending}
      />
      <Checkbox
        name="calledRuns"
        label="Also cancel the runs of their step.call"
        description="At any depth. Those of step.callMany always end"
        defaultChecked
      />
      <p role="status">
        {found &&
          (runs ? <strong>This ends {runs} of this job.</strong> : 'No unfinished run of this job matches.')}
      </p>
    </DialogForm>
  )
}

async function countUnfinished(
  job: string,
  selection: Selection,
  signal?: AbortSignal,
): Promise<{ count: number; isPart: boolean }> {
  if (Object.keys(selection).length === 0)
    throw new MillraceError('INVALID_INPUT', 'Enter a key, a tenant, or both.')
  // a run that changes its state meanwhile can be in two lists
  const ids = new Set<number>()
  async function hasMore(state: 'queued' | 'running' | 'waiting'): Promise<boolean> {
    let after: string | undefined
    for (let pages = 0; pages < mostPages; pages++) {
      const { runs, next } = await client.job(job).list({ ...selection, state, after, limit: 100, signal })
      for (const { id } of runs) ids.add(id)
      if (next === null) return false
      after = next
    }
    return true
  }
  const rests = await Promise.all([hasMore('queued'), hasMore('running'), hasMore('waiting')])
  return { count: ids.size, isPart: rests.includes(true) }
}
