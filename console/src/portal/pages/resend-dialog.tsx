import { useMutation } from '@tanstack/react-query'
import type { Client } from 'millrace/client'
import { useState } from 'react'
import { refresh, useAccess } from '../api.ts'
import { Dialog } from '../parts/dialog.tsx'
import fields from '../parts/fields.module.css'
import type { NoticeProps } from '../parts/notice.tsx'
import { hoursAgo, PeriodFields, type Period } from '../parts/period.tsx'
import { useTexts } from '../texts/texts.ts'

/** Sends all events since a time again. */
export function ResendDialog(props: {
  id: string
  tell: (notice: NoticeProps) => void
  onClose: () => void
}) {
  const { id, tell, onClose } = props
  const t = useTexts()
  const { client } = useAccess()
  const [period, setPeriod] = useState<Period>(() => ({ since: hoursAgo(1) }))
  const { mutateAsync, isPending } = useMutation({
    mutationFn: () => resend(client, id, period.since!),
    onSuccess: refresh,
  })
  return (
    <Dialog
      title={t.resend}
      confirm={t.sendAgain}
      isBusy={isPending}
      onSubmit={() => mutateAsync()}
      onDone={(count) => tell({ title: count === '0' ? t.recovery.none : t.recovery.queued(count) })}
      onClose={onClose}
    >
      <PeriodFields value={period} onChange={setPeriod} />
      <p className={fields.help}>{t.resendHelp}</p>
    </Dialog>
  )
}

/** Returns how many events that is: `12`, or `100+`. */
async function resend({ webhooks }: Client, id: string, since: Date): Promise<string> {
  // otherwise they are queued already, and a seek would skip the events before them
  if (await hasReached(webhooks, id, since)) await webhooks.seek(id, { time: since, skipRetries: false })
  const { deliveries, next } = await webhooks.deliveries(id, { since, limit: 100 })
  return `${deliveries.length}${next === null ? '' : '+'}`
}

/** Whether the endpoint has read all of its events from before a time. */
async function hasReached(webhooks: Client['webhooks'], id: string, until: Date): Promise<boolean> {
  const { offset } = await webhooks.get(id)
  for (let cursor: number | undefined; ;) {
    const { deliveries, next } = await webhooks.deliveries(id, { state: 'waiting', until, cursor, limit: 1 })
    if (deliveries.some((delivery) => delivery.offset > offset)) return false
    if (next === null || next <= offset) return true
    cursor = next
  }
}
