import { lazy, Suspense } from 'react'
import { fromServer } from './from-server.ts'

const Notifications = lazy(async () => ({
  default: (await fromServer(() => import('./notifications.ts'))).Notifications,
}))

/** Where toasts show up. Their code doesn't hold up the first page, but has to be there before the network fails. */
export function Toasts() {
  return (
    <Suspense>
      <Notifications position="bottom-right" />
    </Suspense>
  )
}
