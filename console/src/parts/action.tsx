import { Button, type ButtonProps } from '@mantine/core'
import { useState, type ReactNode } from 'react'
import type { Scope } from '../api.ts'
import { useMay } from '../shell/grant.ts'
import { Confirm, type Question } from './confirm.tsx'
import { say, sayProblem } from './toast.ts'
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
  const { mutate, isPending } = useAction({
    mutationFn: run,
    onSuccess: () => {
      setAsking(false)
      if (done !== undefined) say(done)
    },
    onError: sayProblem,
  })
  if (!may(...(scopes ?? ['manage']))) return null
  const start = (): void => (ask === undefined ? mutate() : setAsking(true))
  return (
    <>
      <Button variant="default" loading={isPending && !asking} onClick={start} {...button}>
        {children}
      </Button>
      {ask !== undefined && (
        <Confirm
          ask={ask}
          opened={asking}
          isPending={isPending}
          onConfirm={() => mutate()}
          close={() => setAsking(false)}
        />
      )}
    </>
  )
}
