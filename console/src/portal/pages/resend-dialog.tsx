import { useMutation } from '@tanstack/react-query'
import { useState } from 'react'
import { useRedrive } from '../../parts/redrive.tsx'
import { refresh, useAccess } from '../api.ts'
import { Dialog } from '../parts/dialog.tsx'
import { Choices, TextField } from '../parts/fields.tsx'
import fields from '../parts/fields.module.css'
import type { NoticeProps } from '../parts/notice.tsx'
import { problemText } from '../parts/states.tsx'
import { useTexts } from '../texts/texts.ts'

/** Sends many events again: all that failed, or everything since a time. */
export function ResendDialog(props: {
  id: string
  tell: (notice: NoticeProps) => void
  onClose: () => void
}) {
  const { id, tell, onClose } = props
  const t = useTexts()
  const { client } = useAccess()
  const [which, setWhich] = useState<'failed' | 'since'>('failed')
  const redrive = useRedrive(client, id, t)
  const { mutateAsync, isPending, error } = useMutation({
    mutationFn: (since: string): Promise<unknown> =>
      which === 'failed' ? redrive.run() : client.webhooks.seek(id, { time: new Date(since) }),
    onSuccess() {
      tell({ title: t.resent })
      refresh()
    },
  })
  return (
    <Dialog
      title={t.resend}
      confirm={t.sendAgain}
      isBusy={isPending}
      onSubmit={(given) => mutateAsync(String(given.get('since')))}
      onClose={onClose}
    >
      <Choices
        label={t.resend}
        value={which}
        onChange={setWhich}
        of={[
          ['failed', t.resendFailed],
          ['since', t.resendSince],
        ]}
      />
      {which === 'since' && (
        <TextField label={t.since} name="since" type="datetime-local" required help={t.resendHelp} />
      )}
      {redrive.progress}
      {error !== null && (
        <p className={fields.problem} role="alert">
          {problemText(t, error)}
        </p>
      )}
    </Dialog>
  )
}
