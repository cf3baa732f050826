import { Box, Button, type ButtonProps } from '@mantine/core'
import { useState, type ReactNode } from 'react'
import type { Scope } from '../api.ts'
import { useMay } from '../shell/grant.ts'
import { Confirm, type Question } from './confirm.tsx'
import form from './form.module.css'
import { problemText } from './states.tsx'
import { closeIfOutdated, say, sayProblem } from './toast.ts'
import { useAction } from './use-action.ts'

interface ActionProps extends ButtonProps {
  children: ReactNode
  run: () => Promise<unknown>
  /** What is said when it is done. */
  done?: string | undefined
  /** Whoever lacks one of them does not see the button. Default `manage`. */
  scopes?: Scope[]
  ask?: Question
}

/** A button that does something at the server, and says what became of it. */
export function Action({ children, run, done, scopes, ask, ...button }: ActionProps) {
  const may = useMay()
  const [asking, setAsking] = useState(false)
  const { mutate, isPending, error, reset } = useAction({
    // by its end, a poll may have turned "Pause" into "Resume", with another `done`
    mutationFn: () => run().then(() => done),
    onSuccess(words) {
      setAsking(false)
      if (words !== undefined) say(words)
    },
    onError: asking ? closeIfOutdated(() => setAsking(false)) : sayProblem,
  })
  if (!may(...(scopes ?? ['manage']))) return null
  function start(): void {
    if (ask === undefined) return mutate()
    reset()
    setAsking(true)
  }
  const problem = asking && error !== null && (
    <Box component="p" className={form.problem} role="alert" mt="md">
      {problemText(error)}
    </Box>
  )
  return (
    <>
      <Button variant="default" loading={isPending && !asking} onClick={start} {...button}>
        {children}
      </Button>
      {ask !== undefined && (
        <Confirm
          ask={{
            ...ask,
            body: (
              <>
                {ask.body}
                {problem}
              </>
            ),
          }}
          opened={asking}
          isPending={isPending}
          onConfirm={() => mutate()}
          close={() => setAsking(false)}
        />
      )}
    </>
  )
}
