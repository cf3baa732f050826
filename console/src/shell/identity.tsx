import { useContext, type ReactNode } from 'react'
import { GrantContext } from './grant.ts'
import css from './shell.module.css'

/** Says which key this is, and what it reaches. */
export function Identity(): ReactNode {
  const { keyName, appLogin, scopes, tenant, streams, streamPrefix } = useContext(GrantContext)
  return (
    <section className={css.identity} aria-label="Your access">
      <strong>
        {appLogin ? 'Your app’s login' : keyName === undefined ? 'An API key' : `Key “${keyName}”`}
      </strong>
      <p>Scopes: {scopes.join(', ') || 'none'}</p>
      {tenant !== null && <p>Tenant: {tenant}</p>}
      {streams !== null && <p>Streams: {streams.join(', ') || 'none yet'}</p>}
      {streams === null && streamPrefix !== null && <p>Streams that begin with “{streamPrefix}”</p>}
    </section>
  )
}
