import { Text } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import { client } from '../../api.ts'
import { problemText } from '../../parts/states.tsx'
import { Status } from '../../parts/status.tsx'
import { useOwnTenant } from '../../shell/grant.ts'

/** Whether a type's recent events match its schema. All types of a stream share one request. */
export function RecentCheck({ stream, type }: { stream: string; type: string }): ReactNode {
  const seesAllEvents = useOwnTenant() === null
  const { data, error } = useQuery({
    queryKey: ['stream', stream, 'type-check'],
    queryFn: ({ signal }) => client.eventTypes.check(stream, { signal }),
    enabled: seesAllEvents,
    // the server reads megabytes for it
    refetchInterval: 60_000,
    staleTime: 10_000,
    placeholderData: undefined,
  })
  if (!seesAllEvents) return null
  if (error !== null) return <Note>Recent events were not checked. {problemText(error)}</Note>
  const found = data?.find((one) => one.type === type)
  if (found === undefined) return <Note>Checking recent events…</Note>
  const { checked, invalid, lastInvalid } = found
  if (checked === 0) return <Note>No recent events to check</Note>
  const summary = `Checked ${checked} recent ${checked === 1 ? 'event' : 'events'}, ${invalid || 'none'} invalid`
  if (lastInvalid === null) return <Note>{summary}</Note>
  const { offset, path, problem } = lastInvalid
  return (
    <div>
      <Status tone="warn">{summary}</Status>
      <Note>
        The last one has offset {offset}: its data{path && ` at ${path}`} {problem}.
      </Note>
    </div>
  )
}

function Note({ children }: { children: ReactNode }): ReactNode {
  return (
    <Text size="sm" style={{ overflowWrap: 'anywhere' }}>
      {children}
    </Text>
  )
}
