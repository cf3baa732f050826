import { Button, Group } from '@mantine/core'
import type { ReactNode } from 'react'
import { Dialog } from './dialog.tsx'

/** What is asked before something that cannot be taken back, or costs something. */
export interface Question {
  title: string
  body: ReactNode
  confirm: string
  danger?: boolean
}

/** The dialog with a {@link Question}. */
export function Confirm(props: {
  ask: Question
  opened: boolean
  isPending?: boolean
  /** The question can't be answered with yes yet. */
  isDisabled?: boolean
  onConfirm: () => void
  close: () => void
}) {
  const { ask, opened, isPending = false, isDisabled = false, onConfirm, close } = props
  const { danger = false } = ask
  return (
    <Dialog opened={opened} onClose={close} title={ask.title}>
      {ask.body}
      <Group justify="flex-end" gap="xs" mt="lg">
        {/* so that Enter alone deletes nothing */}
        <Button variant="default" onClick={close} disabled={isPending} data-autofocus={danger || undefined}>
          Cancel
        </Button>
        <Button
          color={danger ? 'red' : undefined}
          loading={isPending}
          disabled={isDisabled}
          onClick={onConfirm}
          data-autofocus={!danger || undefined}
        >
          {ask.confirm}
        </Button>
      </Group>
    </Dialog>
  )
}
