import { useQuery } from '@tanstack/react-query'
import IconHistory from '@tabler/icons-react/icons/IconHistory'
import type { ReactNode } from 'react'
import { client } from '../../api.ts'
import { fullTime, shortTime } from '../../parts/format.ts'
import { describeChange, historyWords, type HistoryEntry } from '../../parts/history-words.ts'
import { Panel } from '../../parts/page.tsx'
import { Answer, Empty } from '../../parts/states.tsx'
import table from '../../parts/table.module.css'
import css from './history.module.css'

const kinds = { key: 'API key', portal: 'Portal link', login: 'Login', library: 'Application code' }

/** Who has changed the webhook, and when. */
export function History({ id }: { id: string }): ReactNode {
  const history = useQuery({
    queryKey: ['webhook', id, 'history'],
    queryFn: ({ signal }) => client.webhooks.history(id, { signal }),
  })
  return (
    <>
      <Panel>
        <Answer query={history}>
          {(entries) =>
            entries.length > 0 ? (
              <List entries={entries} />
            ) : (
              <Empty icon={<IconHistory size={20} />} title={historyWords.none}>
                A new URL, a pause or a new secret shows up here, with who made the change.
              </Empty>
            )
          }
        </Answer>
      </Panel>
      <p className={table.quiet}>{historyWords.help}</p>
    </>
  )
}

function List({ entries }: { entries: HistoryEntry[] }): ReactNode {
  return (
    <table className={`${table.table} ${css.history}`}>
      <thead>
        <tr>
          <th className={table.narrow}>Time</th>
          <th>Change</th>
          <th>By</th>
        </tr>
      </thead>
      <tbody>
        {entries.map((entry) => (
          <tr key={JSON.stringify(entry)}>
            <td className={table.narrow} title={fullTime(new Date(entry.at))}>
              {shortTime(new Date(entry.at))}
            </td>
            <td>{describeChange(entry, historyWords, (field) => field)}</td>
            <td>
              <Actor by={entry.by} />
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  )
}

export function Actor({ by }: Pick<HistoryEntry, 'by'>): ReactNode {
  return (
    <>
      {kinds[by.kind]} {by.name !== null && <code>{by.name}</code>}
      {by.isCustomer && ' (customer)'}
    </>
  )
}
