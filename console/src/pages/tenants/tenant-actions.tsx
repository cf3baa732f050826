import type { ButtonProps } from '@mantine/core'
import { useNavigate } from '@tanstack/react-router'
import type { ComponentProps, ReactNode } from 'react'
import { client } from '../../api.ts'
import { Action } from '../../parts/action.tsx'
import { useOwnTenant } from '../../shell/grant.ts'

/** Keys that are bound to a tenant can't change tenants, not even their own. */
function TenantAction(props: ComponentProps<typeof Action>) {
  return useOwnTenant() === null ? <Action {...props} /> : null
}

/** Stops all deliveries to a customer, or lets them go on. */
export function Suspension({
  name,
  isSuspended,
  size = 'compact-xs',
}: { name: string; isSuspended: boolean } & Pick<ButtonProps, 'size'>) {
  if (isSuspended) {
    return (
      <Resumption name={name} size={size}>
        Resume
      </Resumption>
    )
  }
  return (
    <TenantAction
      size={size}
      run={() => client.tenants.suspend(name)}
      done={`${name} is suspended.`}
      ask={{
        title: `Suspend ${name}?`,
        body: 'Its webhooks get nothing until you resume. Events wait, as long as their stream keeps them.',
        confirm: 'Suspend',
      }}
    >
      Suspend
    </TenantAction>
  )
}

/** Lets the deliveries to a suspended customer go on. */
export function Resumption({ name, ...button }: { name: string; children: string } & ButtonProps) {
  return (
    <TenantAction
      run={() => client.tenants.resume(name)}
      scopes={['manage', 'read']}
      done={`Deliveries to ${name} have resumed.`}
      {...button}
    />
  )
}

/** Ends a customer's portal links and tokens. */
export function LinkRevocation({ name }: { name: string }): ReactNode {
  return (
    <TenantAction
      run={() => client.tenants.revokeLinks(name)}
      done={`The links and tokens of ${name} are revoked.`}
      ask={{
        title: `Revoke the links of ${name}?`,
        body: 'Its portal links and tokens stop working within 10 seconds. Its API keys and webhooks stay, and new links work.',
        confirm: 'Revoke',
      }}
    >
      Revoke links
    </TenantAction>
  )
}

/** Deletes all that is stored of a customer. */
export function Erasure({ name }: { name: string }) {
  const navigate = useNavigate()
  return (
    <TenantAction
      run={async () => {
        await client.tenants.erase(name)
        await navigate({ to: '/tenants' })
      }}
      done={`${name} is being erased.`}
      ask={{
        title: `Erase ${name}?`,
        body: 'This deletes the events of this customer in all streams, its runs, its webhooks and its API keys. It cannot be undone.',
        confirm: 'Erase',
        danger: true,
      }}
    >
      Erase tenant
    </TenantAction>
  )
}
