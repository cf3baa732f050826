import { useState, type ReactNode } from 'react'
import type { EventCount } from '../api.ts'
import { Confirm, type Question } from './confirm.tsx'
import form from './form.module.css'
import { count } from './format.ts'
import { sayProblem } from './toast.ts'
import { useAction } from './use-action.ts'

interface Deletion<Input> {
  /** Null: there is nothing to ask. @param isConfirmed somebody has agreed to an earlier count */
  count(input: Input, isConfirmed: boolean): Promise<EventCount | null>
  /** @param events such as `27 events` or `at least 10,000 events` */
  ask(events: string, input: Input): Question
  run(input: Input): Promise<unknown>
  onError?: (error: Error) => void
}

interface CountFirst<Input> {
  start(input: Input): void
  isPending: boolean
  error: Error | null
  dialog: ReactNode
}

/**
 * An action that costs events. It counts them and asks, and then counts again: if there are more by then, it asks once more.
 * It doesn't ask a third time, because the count of a busy stream always grows.
 */
export function useCountFirst<Input = void>(deletion: Deletion<Input>): CountFirst<Input> {
  const [asked, setAsked] = useState<{ input: Input; counted: EventCount; hasGrown: boolean }>()
  const [isOpen, setOpen] = useState(false)
  const { mutate, isPending, error } = useAction({
    async mutationFn({ input, agreed }: { input: Input; agreed?: number }) {
      const isConfirmed = agreed !== undefined
      const counted = await deletion.count(input, isConfirmed)
      const mustAsk = counted !== null && counted.events > (agreed ?? -1)
      if (mustAsk) setAsked({ input, counted, hasGrown: isConfirmed })
      else await deletion.run(input)
      setOpen(mustAsk)
    },
    onError: deletion.onError ?? sayProblem,
  })
  const question = asked && deletion.ask(eventsText(asked.counted), asked.input)
  const dialog = asked && question && (
    <Confirm
      ask={{
        ...question,
        body: (
          <>
            {question.body}
            {asked.hasGrown && <Growth counted={asked.counted} />}
          </>
        ),
      }}
      opened={isOpen}
      isPending={isPending}
      onConfirm={() =>
        mutate({ input: asked.input, agreed: asked.hasGrown ? Infinity : asked.counted.events })
      }
      close={() => setOpen(false)}
    />
  )
  return { start: (input) => mutate({ input }), isPending: isPending && !isOpen, error, dialog }
}

function Growth({ counted }: { counted: EventCount }): ReactNode {
  return (
    <p className={form.problem} role="alert" style={{ marginTop: 12 }}>
      Nothing was changed yet, because the count has risen to {eventsText(counted)}. If you go on, it also
      includes those that arrive meanwhile.
    </p>
  )
}

function eventsText({ events, capped }: EventCount): string {
  return `${capped ? 'at least ' : ''}${count(events)} ${events === 1 ? 'event' : 'events'}`
}
