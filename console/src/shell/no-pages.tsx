import { useContext, type ReactNode } from 'react'
import { Page, Panel } from '../parts/page.tsx'
import { Empty } from '../parts/states.tsx'
import { GrantContext } from './grant.ts'

/** Where a session opens that may see none of the pages. */
export function NoPages(): ReactNode {
  const { appLogin, scopes, tenant, streamPrefix } = useContext(GrantContext)
  const what = appLogin ? 'login' : 'key'
  const needed =
    tenant !== null
      ? `A ${what} of a tenant needs the scope “manage”, which shows its webhooks and API keys.`
      : streamPrefix !== null
        ? `A ${what} with a stream prefix needs the scope “read”, which shows its streams.`
        : 'Pages need the scope “read” or “manage”.'
  return (
    <Page title={`Your ${what}`}>
      <Panel>
        <Empty title={`The console has no page for this ${what}`}>
          Programs can use it for: {scopes.join(', ') || 'nothing'}. {needed}{' '}
          {appLogin ? 'Your app decides who has which scope.' : 'Log out to use another key.'}
        </Empty>
      </Panel>
    </Page>
  )
}
