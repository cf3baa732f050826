import { Button, Group, Stack } from '@mantine/core'
import type { ReactNode } from 'react'
import form from './form.module.css'

interface DialogFormProps {
  /** Of the button that submits. */
  label: string
  submit: (given: FormData) => void
  isPending: boolean
  /** An error that belongs to no field. */
  problem: string | null
  /** Adds a button to cancel. */
  close?: () => void
  disabled?: boolean
  /** The buttons stay in view while the fields scroll. */
  isLong?: boolean
  children: ReactNode
}

/** The fields of a dialog, with its error and its buttons. */
export function DialogForm(props: DialogFormProps): ReactNode {
  const { label, submit, isPending, problem, close, disabled, isLong, children } = props
  const buttons = (
    <>
      {close && (
        <Button variant="default" onClick={close} disabled={isPending}>
          Cancel
        </Button>
      )}
      <Button type="submit" loading={isPending} disabled={disabled}>
        {label}
      </Button>
    </>
  )
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault()
        submit(new FormData(event.currentTarget))
      }}
    >
      <Stack gap="md">
        {children}
        {problem !== null && (
          <p className={form.problem} role="alert">
            {problem}
          </p>
        )}
        {isLong ? (
          <div className={form.end}>{buttons}</div>
        ) : (
          <Group justify="flex-end" gap="xs">
            {buttons}
          </Group>
        )}
      </Stack>
    </form>
  )
}
