// The fields that a new key and a change of one share.
import { Checkbox, Stack, TextInput, type TextInputProps } from '@mantine/core'
import type { ReactNode } from 'react'
import type { Scope } from '../../api.ts'
import { useMay } from '../../shell/grant.ts'

const scopes: Record<Scope, string> = {
  publish: 'Publish events, send messages, acquire locks',
  read: 'Read streams, see everything except webhooks',
  work: 'Claim and settle messages, as a worker does',
  manage: 'Webhooks, keys, schedules, retention',
}

/** A session can take away a scope that it lacks, but not give it. */
export function ScopesField({ initial }: { initial: readonly Scope[] }): ReactNode {
  const may = useMay()
  return (
    <Checkbox.Group label="Permissions" defaultValue={[...initial]}>
      <Stack gap="xs" mt="xs">
        {(Object.keys(scopes) as Scope[]).map((scope) => (
          <Checkbox
            key={scope}
            name="scope"
            value={scope}
            label={scope}
            description={scopes[scope]}
            disabled={!may(scope) && !initial.includes(scope)}
          />
        ))}
      </Stack>
    </Checkbox.Group>
  )
}

export function scopesIn(given: FormData): Scope[] {
  return given.getAll('scope') as Scope[]
}

export function StreamsField(props: TextInputProps): ReactNode {
  return <TextInput name="streams" label="Only these streams" {...props} />
}

/** Null: the field is empty, or absent. */
export function streamsIn(given: FormData): string[] | null {
  return String(given.get('streams') ?? '').match(/[^\s,]+/g)
}
