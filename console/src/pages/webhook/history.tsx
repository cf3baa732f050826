import { useInfiniteQuery } from '@tanstack/react-query'
import { Link } from '@tanstack/react-router'
import IconHistory from '@tabler/icons-react/icons/IconHistory'
import type { ReactNode } from 'react'
import { client } from '../../api.ts'
import { credentialWords } from '../../parts/credential-words.ts'
import { fullTime, shortTime } from '../../parts/format.ts'
import { describeChange, historyWords, type HistoryEntry } from '../../parts/history-words.ts'
import { More } from '../../parts/more.tsx'
import { Panel } from '../../parts/page.tsx'
import { Answer, Empty } from '../../parts/states.tsx'
import table from '../../parts/table.module.css'
import { useOwnTenant } from '../../shell/grant.ts'
import css from './history.module.css'

const kinds = {
  key: 'API key',
  portal: 'Portal link',
  login: 'Login',
  library: 'Application code',
  system: 'Millrace',
}

/** The labels of the form, and like names for the settings that only the API has. */
const names: Partial<Record<string, string>> = {
  url: 'URL',
  description: 'Description',
  types: 'Event types',
  filter: 'Filter',
  maxAttempts: 'Attempts',
  scheduleMs: 'Retry schedule',
  jitterPercent: 'Jitter',
  giveUpOn: 'Give up on',
  disableAfterMs: 'Disable after',
  timeoutMs: 'Time limit',
  rateLimit: 'Requests per second',
  headers: 'Custom headers',
  eventHeaders: 'Headers of events',
  headerPrefix: 'Header prefix',
  secretHeaders: credentialWords.headers,
  auth: credentialWords.auth,
  logAnswers: 'Log successful responses',
  metadata: 'Metadata',
  allTenants: 'Meant for all tenants',
  expiresAt: 'End of the subscription',
}

/** Who has changed the webhook, and when. */
export function History({ id }: { id: string }): ReactNode {
  const history = useInfiniteQuery({
    queryKey: ['webhook', id, 'history'],
    queryFn: ({ pageParam, signal }) => client.webhooks.history(id, { cursor: pageParam, signal }),
    initialPageParam: undefined as number | undefined,
    getNextPageParam: (page) => page.at(-1)?.next ?? undefined,
  })
  const isBound = useOwnTenant() !== null
  return (
    <>
      <Panel>
        <Answer query={history}>
          {({ pages }) =>
            pages[0]!.length > 0 ? (
              <List entries={pages.flat()} />
            ) : (
              <Empty icon={<IconHistory size={20} />} title={historyWords.none}>
                A new URL, a pause or a new secret shows up here, with who made the change.
              </Empty>
            )
          }
        </Answer>
        <More query={history} label="Show older changes" />
      </Panel>
      {!isBound && (
        <p className={table.quiet}>
          The stream millrace.audit keeps these changes.{' '}
          <Link className={css.link} to="/streams/$stream/settings" params={{ stream: 'millrace.audit' }}>
            Choose for how long
          </Link>
        </p>
      )}
    </>
  )
}

function List({ entries }: { entries: HistoryEntry[] }): ReactNode {
  return (
    <table className={`${table.table} ${css.history}`}>
      <thead>
        <tr>
          <th>Time</th>
          <th>Change</th>
          <th>By</th>
        </tr>
      </thead>
      <tbody>
        {entries.map((entry) => (
          <tr key={entry.next}>
            <td title={fullTime(new Date(entry.at))}>{shortTime(new Date(entry.at))}</td>
            <td>
              {describeChange(entry, historyWords, (field) => names[field] ?? historyWords.otherSettings)}
              {entry.reason && `: ${entry.reason}`}
              {entry.url && <UrlChange {...entry.url} />}
            </td>
            <td>
              <Actor by={entry.by} />
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  )
}

function UrlChange({ from, to }: NonNullable<HistoryEntry['url']>): ReactNode {
  return (
    <div className={css.urls}>
      {from !== null && (
        <div>
          From <code>{from}</code>
        </div>
      )}
      <div>
        {from === null ? 'With' : 'To'} <code>{to}</code>
      </div>
    </div>
  )
}

export function Actor({ by }: Pick<HistoryEntry, 'by'>): ReactNode {
  return (
    <>
      {kinds[by.kind]}{' '}
      {by.keyName !== undefined && (
        <>
          <code>{by.keyName}</code> for{' '}
        </>
      )}
      {by.name !== null && <code>{by.name}</code>}
      {by.isCustomer && ' (customer)'}
    </>
  )
}
