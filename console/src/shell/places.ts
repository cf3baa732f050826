import type { LinkProps } from '@tanstack/react-router'
import IconBolt from '@tabler/icons-react/icons/IconBolt'
import IconBuilding from '@tabler/icons-react/icons/IconBuilding'
import IconCalendarTime from '@tabler/icons-react/icons/IconCalendarTime'
import IconInbox from '@tabler/icons-react/icons/IconInbox'
import IconKey from '@tabler/icons-react/icons/IconKey'
import IconLayoutDashboard from '@tabler/icons-react/icons/IconLayoutDashboard'
import IconLock from '@tabler/icons-react/icons/IconLock'
import IconPlayerPlay from '@tabler/icons-react/icons/IconPlayerPlay'
import IconServer from '@tabler/icons-react/icons/IconServer'
import IconStack2 from '@tabler/icons-react/icons/IconStack2'
import IconTimeline from '@tabler/icons-react/icons/IconTimeline'
import { useContext } from 'react'
import type { Scope } from '../api.ts'
import { GrantContext, useMay } from './grant.ts'

/** The pages, and the scopes that each needs. */
const places = [
  { to: '/', label: 'Overview', Icon: IconLayoutDashboard, scopes: ['manage', 'read'] },
  { to: '/streams', label: 'Streams', Icon: IconTimeline, scopes: ['read'], isForPrefixes: true },
  { to: '/sources', label: 'Sources', Icon: IconInbox, scopes: ['manage', 'read'] },
  { to: '/webhooks', label: 'Webhooks', Icon: IconBolt, scopes: ['manage'], isForTenants: true },
  { to: '/jobs', label: 'Jobs', Icon: IconPlayerPlay, scopes: ['read'] },
  { to: '/tenants', label: 'Tenants', Icon: IconBuilding, scopes: ['manage'] },
  { to: '/queues', label: 'Queues', Icon: IconStack2, scopes: ['read'] },
  { to: '/schedules', label: 'Schedules', Icon: IconCalendarTime, scopes: ['read'] },
  { to: '/locks', label: 'Locks', Icon: IconLock, scopes: ['read'] },
  { to: '/workers', label: 'Workers', Icon: IconServer, scopes: ['read'] },
  { to: '/keys', label: 'API keys', Icon: IconKey, scopes: ['manage'], isForTenants: true },
] satisfies {
  to: LinkProps['to']
  label: string
  Icon: object
  scopes: Scope[]
  isForTenants?: true
  isForPrefixes?: true
}[]

export type Place = (typeof places)[number]

/** The pages that the server answers for this session. It opens on the first one. */
export function usePlaces(): Place[] {
  const may = useMay()
  const { tenant, streamPrefix } = useContext(GrantContext)
  return places.filter(({ scopes, isForTenants, isForPrefixes }) => {
    if (!may(...scopes)) return false
    if (tenant !== null) return isForTenants
    return streamPrefix === null || isForPrefixes
  })
}
