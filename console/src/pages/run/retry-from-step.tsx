import { Button, type ButtonProps } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { useState, type ReactNode } from 'react'
import { client, type Run, type RunStep } from '../../api.ts'
import { DialogForm } from '../../parts/dialog-form.tsx'
import { Answer } from '../../parts/states.tsx'
import { closeIfOutdated, say } from '../../parts/toast.ts'
import { useProblems } from '../../parts/use-problems.ts'
import { useMay } from '../../shell/grant.ts'
import { refuse } from './refusals.ts'
import css from './retry.module.css'
import { useAction } from '../../parts/use-action.ts'
import { Dialog } from '../../parts/dialog.tsx'

interface Point {
  run: Run
  fromStep: string
}

/** A button that lists what a retry from a step runs again, and then starts it. */
export function RetryFromStep(props: Point & ButtonProps): ReactNode {
  const { run, fromStep, children, ...button } = props
  const may = useMay()
  const [isOpen, setOpen] = useState(false)
  if (run.retry === undefined || !may('manage', 'publish')) return null
  return (
    <>
      <Button className={css.button} onClick={() => setOpen(true)} {...button}>
        <span className={css.label}>{children}</span>
      </Button>
      <Dialog
        opened={isOpen}
        onClose={() => setOpen(false)}
        title={`Retry from “${fromStep}”?`}
        classNames={{ title: css.title }}
      >
        <RetryForm run={run} fromStep={fromStep} close={() => setOpen(false)} />
      </Dialog>
    </>
  )
}

function RetryForm({ run: { job, id }, fromStep, close }: Point & { close: () => void }): ReactNode {
  const repeated = useQuery({
    queryKey: ['run', job, id, 'steps from', fromStep],
    queryFn: ({ signal }) => client.job(job).steps(id, { fromStep, signal }),
    // nobody must confirm the list of an earlier failure
    gcTime: 0,
  })
  const { mutate, isPending, error } = useAction({
    async mutationFn() {
      if (!(await client.job(job).retry(id, { fromStep }))) refuse('notFailed')
      say('The run continues.')
      close()
    },
    onError: closeIfOutdated(close),
  })
  const problem = useProblems(error, []).rest
  return (
    <Answer query={repeated} rows={2}>
      {(steps) => (
        <DialogForm label="Retry" submit={() => mutate()} {...{ isPending, problem, close }} isLong>
          <p>These steps run again if the job gets to them. What they have done stays done.</p>
          <ul className={css.repeated} aria-label="Steps that run again">
            {steps.map((step) => (
              <li key={`${step.kind} ${step.name}`}>
                <strong>{step.name}</strong> {effectOn(step, step.name === fromStep)}
              </li>
            ))}
          </ul>
          <p>The other steps keep their results.</p>
        </DialogForm>
      )}
    </Answer>
  )
}

/** The first step keeps its work unless it has finished. */
function effectOn({ kind, state }: RunStep, isFirst: boolean): string {
  const isKept = isFirst && state !== 'succeeded' && state !== 'timedOut'
  if (kind === 'call')
    return isKept ? 'continues its called run, or replaces a cancelled one' : 'starts a new run'
  if (kind === 'callMany') return isKept ? 'continues its called runs' : 'starts new runs'
  if (kind === 'sleep' || kind === 'signal') return isKept ? 'goes on waiting' : 'waits again'
  if (isKept) return 'gets new attempts'
  return kind === 'run' ? 'runs again, with the same idempotency key' : 'writes again'
}
