// oxlint-disable-next-line no-restricted-imports -- the one place
import { Modal, type ModalProps } from '@mantine/core'
import { useIsMutating } from '@tanstack/react-query'
import type { ReactNode } from 'react'

/**
 * A dialog of the console. It stays open while an action is under way, because closing wouldn't stop that, and its result
 * may be shown only once. A click beside it loses nothing.
 */
export function Dialog({ onClose, ...modal }: ModalProps): ReactNode {
  const isBusy = useIsMutating() > 0
  return (
    <Modal
      closeOnClickOutside={false}
      closeButtonProps={{ 'aria-label': 'Close', disabled: isBusy }}
      onClose={() => !isBusy && onClose()}
      {...modal}
    />
  )
}
