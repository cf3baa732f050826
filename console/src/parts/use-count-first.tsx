import { useState, type ReactNode } from 'react'
import { hasCode, type EventCount } from '../api.ts'
import { Confirm, type Question } from './confirm.tsx'
import form from './form.module.css'
import { count } from './format.ts'
import { sayProblem } from './toast.ts'
import { useAction } from './use-action.ts'

interface Deletion<Input> {
  /** What is counted. Default `event`. */
  unit?: 'event' | 'run'
  /** Null: there is nothing to ask. @param isConfirmed somebody has agreed to an earlier count */
  count(input: Input, isConfirmed: boolean): Promise<EventCount | null>
  /** @param amount such as `27 events` or `at least 1,000 runs` */
  ask(amount: string, input: Input): Question
  run(input: Input): Promise<unknown>
  /** A form shows the `refusal`, so it gets no toast. */
  hasForm?: boolean
}

interface CountFirst<Input> {
  start(input: Input): void
  isPending: boolean
  /** What is wrong with the input. */
  refusal: Error | null
  dialog: ReactNode
}

/**
 * An action that costs events or runs. It counts them and asks, and then counts again: if there are more by then, it asks once more.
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
    onError: (error) =>
      deletion.hasForm && hasCode(error, 'INVALID_INPUT') ? setOpen(false) : sayProblem(error),
  })
  const amount = asked ? amountText(asked.counted, deletion.unit) : ''
  const question = asked && deletion.ask(amount, asked.input)
  const dialog = asked && question && (
    <Confirm
      ask={{
        ...question,
        body: (
          <>
            {question.body}
            {asked.hasGrown && <Growth amount={amount} />}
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
  const refusal = hasCode(error, 'INVALID_INPUT') ? error : null
  return { start: (input) => mutate({ input }), isPending: isPending && !isOpen, refusal, dialog }
}

function Growth({ amount }: { amount: string }): ReactNode {
  return (
    <p className={form.problem} role="alert" style={{ marginTop: 12 }}>
      Nothing was changed yet, because the count has risen to {amount}. If you go on, it also includes those
      that arrive meanwhile.
    </p>
  )
}

function amountText({ events, capped }: EventCount, unit = 'event'): string {
  return `${capped ? 'at least ' : ''}${count(events)} ${unit}${events === 1 ? '' : 's'}`
}
