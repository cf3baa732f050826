import { Button, type ButtonProps } from '@mantine/core'
import { useNavigate } from '@tanstack/react-router'
import type { ComponentProps, ReactNode } from 'react'
import { client } from '../../api.ts'
import { Action } from '../../parts/action.tsx'
import { say } from '../../parts/toast.ts'
import { unlessMissing } from '../../parts/unless-missing.ts'
import { useCountFirst } from '../../parts/use-count-first.tsx'
import { useOwnTenant } from '../../shell/grant.ts'
import { findTenant } from './find-tenant.ts'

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
      run={() => findTenant(name).then(() => client.tenants.suspend(name))}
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
export function Erasure({ name }: { name: string }): ReactNode {
  const navigate = useNavigate()
  const { start, isPending, dialog } = useCountFirst({
    count(_, isConfirmed) {
      const counting = client.tenants.previewErasure(name)
      // an earlier press, whose answer was lost, may have erased it
      return isConfirmed ? unlessMissing(counting) : counting
    },
    ask: (events) => ({
      title: `Erase ${name}?`,
      body: `This deletes ${events} of this customer, in all streams. It also deletes its runs, webhooks, sources and API keys. It cannot be undone.`,
      confirm: 'Erase',
      danger: true,
    }),
    async run() {
      const { done, warning } = await client.tenants.erase(name)
      if (warning === undefined) say(`${name} ${done ? 'was' : 'is being'} erased.`)
      else say(`Nothing was left to erase: the tenant ${name} no longer exists.`)
      await navigate({ to: '/tenants' })
    },
  })
  return (
    <>
      <Button variant="default" loading={isPending} onClick={() => start()}>
        Erase tenant
      </Button>
      {dialog}
    </>
  )
}
