import { Button } from '@mantine/core'
import type { ReactNode } from 'react'
import { client, type EventCount } from '../api.ts'
import { useMay } from '../shell/grant.ts'
import { say } from './toast.ts'
import { useCountFirst } from './use-count-first.tsx'

/** The server lists this many consumers of a stream, and counts this many of their unread events. */
const mostListed = 100
const mostCounted = 10_000

/** A button that first says how many events the consumer has yet to read. */
export function DeleteConsumer({ stream, name }: Record<'stream' | 'name', string>): ReactNode {
  const may = useMay()
  const { start, isPending, dialog } = useCountFirst({
    count: () => countUnread(stream, name),
    ask: (events) => ({
      title: `Delete the consumer ${name}?`,
      body: `It has yet to read ${events}. Its offset is forgotten, and retention no longer waits for it. If it runs again, it begins with the oldest event that is left.`,
      confirm: 'Delete consumer',
      danger: true,
    }),
    async run() {
      await client.stream(stream).consumer(name).delete()
      say(`Deleted ${name}.`)
    },
  })
  if (!may('manage')) return null
  return (
    <>
      <Button
        variant="default"
        size="compact-sm"
        aria-label={`Delete the consumer ${name}`}
        loading={isPending}
        onClick={() => start()}
      >
        Delete
      </Button>
      {dialog}
    </>
  )
}

/** Null: the consumer is gone. */
async function countUnread(stream: string, name: string): Promise<EventCount | null> {
  const listed = (await client.stream(stream).info()).consumers.filter(({ kind }) => kind === 'consumer')
  const found = listed.find((one) => one.name === name)
  if (found !== undefined) return { events: found.unread, capped: found.unread >= mostCounted }
  if (listed.length < mostListed) return null
  const { events } = await client.stream(stream).consumer(name).read()
  return { events: events.length, capped: events.length > 0 }
}
