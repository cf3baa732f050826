import { useMutation } from '@tanstack/react-query'
import { useState } from 'react'
import { useRedrive } from '../../parts/redrive.tsx'
import { refresh, useAccess } from '../api.ts'
import { Dialog } from '../parts/dialog.tsx'
import { Choices } from '../parts/fields.tsx'
import fields from '../parts/fields.module.css'
import type { NoticeProps } from '../parts/notice.tsx'
import { hoursAgo, PeriodFields, type Period } from '../parts/period.tsx'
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
  const [period, setPeriod] = useState<Period>({})
  const redrive = useRedrive(client, id, t)
  const { mutateAsync, isPending } = useMutation({
    mutationFn: (): Promise<unknown> =>
      which === 'failed'
        ? redrive.run()
        : client.webhooks.seek(id, { time: period.since!, skipRetries: false }),
    onSuccess: refresh,
  })
  return (
    <Dialog
      title={t.resend}
      confirm={t.sendAgain}
      isBusy={isPending}
      onSubmit={() => mutateAsync()}
      onDone={() => tell({ title: t.resent })}
      onClose={onClose}
    >
      <Choices
        label={t.resend}
        value={which}
        onChange={(chosen) => {
          setWhich(chosen)
          setPeriod({ since: hoursAgo(1) })
        }}
        of={[
          ['failed', t.resendFailed],
          ['since', t.resendSince],
        ]}
      />
      {which === 'since' && (
        <>
          <PeriodFields value={period} onChange={setPeriod} />
          <p className={fields.help}>{t.resendHelp}</p>
        </>
      )}
      {redrive.progress}
    </Dialog>
  )
}
