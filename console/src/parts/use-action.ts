import {
  // oxlint-disable-next-line no-restricted-imports -- the one place
  useMutation,
  useQueryClient,
  type UseMutationOptions,
  type UseMutationResult,
} from '@tanstack/react-query'
import { useRef } from 'react'
import { refreshQueries } from './refresh-queries.ts'

/** On a fast connection, the second click of a double click comes after the answer to the first. */
let isSecondClick = false
/** Each repeat of Enter also makes a click, without a `detail`. */
let isKeyHeld = false
const first = { capture: true }
addEventListener('click', ({ detail }) => (isSecondClick = detail === 0 ? isKeyHeld : detail > 1), first)
addEventListener('keydown', ({ repeat }) => (isSecondClick = isKeyHeld = repeat), first)
addEventListener('keyup', () => (isKeyHeld = false), first)

/** A change at the server, and how it stands. */
export interface ActionState<Result, Input> extends Omit<
  UseMutationResult<Result, Error, Input>,
  'mutate' | 'mutateAsync'
> {
  mutate: (input: Input, outcome?: { onSuccess(result: Result): void; onError(error: Error): void }) => void
}

/**
 * Everything that a page changes at the server goes through this. It fails at once if it can't be sent, and ignores a press
 * while it is under way. However it ends, the page then asks again for what it shows. `pageFetch` makes a repeat safe.
 */
export function useAction<Result, Input = void>(
  options: Omit<UseMutationOptions<Result, Error, Input>, 'onSettled'>,
): ActionState<Result, Input> {
  const queries = useQueryClient()
  // `isPending` only changes with the next render
  const isUnderWay = useRef(false)
  const mutation = useMutation({
    ...options,
    // by default, it would wait for the network, and run long after somebody has cancelled it
    networkMode: 'always',
    onSettled() {
      isUnderWay.current = false
      refreshQueries(queries)
    },
  })
  return {
    ...mutation,
    mutate(input, outcome) {
      if (isUnderWay.current || isSecondClick) return
      isUnderWay.current = true
      // `mutate` would drop these if a poll has seen the change first, and has removed the button
      mutation.mutateAsync(input).then(outcome?.onSuccess, (error: Error) => outcome?.onError(error))
    },
  }
}
