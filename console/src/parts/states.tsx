import { Button } from '@mantine/core'
import type { UseQueryResult } from '@tanstack/react-query'
import IconCloudOff from '@tabler/icons-react/icons/IconCloudOff'
import IconLock from '@tabler/icons-react/icons/IconLock'
import IconMoodPuzzled from '@tabler/icons-react/icons/IconMoodPuzzled'
import { isMillraceError } from 'millrace/errors'
import { useContext, type ReactNode } from 'react'
import { GrantContext, useOwnTenant } from '../shell/grant.ts'
import css from './states.module.css'
import { stillTrue } from './still-true.ts'

/** Lines of different lengths, where a table or a text will be. */
export function Loading({ rows = 6 }: { rows?: number }) {
  return (
    <div className={css.loading} role="status" aria-label="Loading">
      {Array.from({ length: rows }, (_, row) => (
        <div key={row} className={css.bar} style={{ width: `${90 - ((row * 23) % 50)}%` }} />
      ))}
    </div>
  )
}

/** A page, or a part of one, in which there is nothing yet: it says what to do next. */
export function Empty(props: { icon?: ReactNode; title: string; children?: ReactNode; actions?: ReactNode }) {
  const { icon, title, children, actions } = props
  return (
    <div className={css.state}>
      {icon !== undefined && (
        <div className={css.icon} aria-hidden>
          {icon}
        </div>
      )}
      <h2>{title}</h2>
      {children !== undefined && <p>{children}</p>}
      {actions && <div className={css.actions}>{actions}</div>}
    </div>
  )
}

/** What went wrong, in the words of the server, and what can be done about it. */
export function Problem({ error, retry }: { error: unknown; retry?: () => void }) {
  const again = retry && (
    <Button variant="default" onClick={retry}>
      Try again
    </Button>
  )
  const tenant = useOwnTenant()
  const { appLogin } = useContext(GrantContext)
  const { code, message } = isMillraceError(error) ? error : { code: 'INTERNAL', message: String(error) }
  if (code === 'FORBIDDEN') {
    return (
      <Empty
        icon={<IconLock size={20} />}
        title={`Your ${appLogin ? 'login' : 'key'} does not have access to this`}
      >
        {sentence(message)}{' '}
        {appLogin ? 'Your app decides who has it.' : 'Ask someone who can manage keys for another one.'}
      </Empty>
    )
  }
  if (code === 'NOT_FOUND')
    return (
      <Empty icon={<IconMoodPuzzled size={20} />} title="Not here">
        {tenant === null
          ? `${sentence(message)} It may have been deleted.`
          : `Your key only shows the webhooks and API keys of the tenant ${tenant}.`}
      </Empty>
    )
  if (code === 'SERVER_UNREACHABLE') return <NotResponding actions={again} />
  return (
    <Empty icon={<IconCloudOff size={20} />} title="That did not work" actions={again}>
      {sentence(message)} <code>{code}</code>
    </Empty>
  )
}

/** In place of what the server hasn't sent. */
export function NotResponding({ actions }: { actions?: ReactNode }): ReactNode {
  return (
    <Empty icon={<IconCloudOff size={20} />} title="The server is not responding" actions={actions}>
      This page keeps trying.
    </Empty>
  )
}

/** The server's messages begin in lower case and have no full stop. */
export function sentence(text: string): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}${/[.!?]$/.test(text) ? '' : '.'}`
}

/** Why a change has failed. If the app's own login refuses it, the server asks for an API key, which would mislead. */
export function problemText(error: unknown): string {
  if (isMillraceError(error) && error.code === 'SERVER_UNREACHABLE')
    return 'The server did not answer, so this may not have been done. It is safe to try again.'
  return isMillraceError(error) && error.code === 'UNAUTHORIZED' && error.details.appLogin === true
    ? 'Nothing was changed: your login may not do this, or it has ended.'
    : sentence(error instanceof Error ? error.message : String(error))
}

/** Shows the answer of a query, or how it stands with it. */
export function Answer<Data>(props: {
  query: UseQueryResult<Data>
  rows?: number
  children: (data: Data) => ReactNode
}) {
  const { query, rows, children } = props
  const data = stillTrue(query)
  if (data !== undefined) return children(data)
  if (query.isError) return <Problem error={query.error} retry={() => void query.refetch()} />
  return <Loading rows={rows} />
}
