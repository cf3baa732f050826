import { Button, Group, Stack } from '@mantine/core'
import { useBlocker } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import { Dialog } from './dialog.tsx'

const always = (): boolean => true

/** Shows a key or a secret that the server won't show again. Only its button closes it, and the browser asks before a reload. */
export function ShownOnce(props: {
  title: string
  /** Of its button. */
  label?: string
  close: () => void
  children: ReactNode
}): ReactNode {
  const { title, label = 'Done', close, children } = props
  useBlocker({ shouldBlockFn: always })
  return (
    <Dialog opened onClose={close} closeOnEscape={false} withCloseButton={false} title={title} size="lg">
      <Stack gap="md">
        {children}
        <Group justify="flex-end">
          {/* the second click of a double click was meant for the button that was here before */}
          <Button onClick={({ detail }) => detail < 2 && close()}>{label}</Button>
        </Group>
      </Stack>
    </Dialog>
  )
}
