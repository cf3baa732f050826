import { Button } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import IconPlus from '@tabler/icons-react/icons/IconPlus'
import IconTags from '@tabler/icons-react/icons/IconTags'
import { useState } from 'react'
import { client, type EventType } from '../../api.ts'
import { Panel } from '../../parts/page.tsx'
import { Answer, Empty } from '../../parts/states.tsx'
import { Status } from '../../parts/status.tsx'
import table from '../../parts/table.module.css'
import { stillTrue } from '../../parts/still-true.ts'
import { RecentCheck } from './recent-check.tsx'
import { useStreamRights } from './stream-rights.ts'
import css from './types.module.css'
import { TypeForm } from './type-form.tsx'

/** The catalogue of a stream: what its events mean, and what their data has to match. */
export function Types({ stream }: { stream: string }) {
  const { mayDescribe } = useStreamRights(stream)
  const [edited, edit] = useState<EventType | 'new'>()
  const types = useQuery({
    queryKey: ['stream', stream, 'types'],
    queryFn: ({ signal }) => client.eventTypes.list(stream, { signal }),
  })
  const newest = types.data?.find(({ type }) => edited !== 'new' && type === edited?.type)
  const add = mayDescribe && (
    <Button variant="default" leftSection={<IconPlus size={15} />} onClick={() => edit('new')}>
      Describe a type
    </Button>
  )
  return (
    <>
      <Panel title="Event types" actions={stillTrue(types)?.length ? add : undefined}>
        <Answer query={types}>
          {(found) =>
            found.length > 0 ? (
              <List stream={stream} types={found} edit={edit} />
            ) : (
              <Empty icon={<IconTags size={20} />} title="No event types yet" actions={add}>
                Describe your events for the customers who receive them. Add a schema, and Millrace rejects
                events that do not match it.
              </Empty>
            )
          }
        </Answer>
      </Panel>
      <TypeForm stream={stream} of={newest ?? edited} close={() => edit(undefined)} />
    </>
  )
}

function List({
  stream,
  types,
  edit,
}: {
  stream: string
  types: EventType[]
  edit: (type: EventType) => void
}) {
  return (
    <table className={table.table}>
      <thead>
        <tr>
          <th>Type</th>
          <th className={`${table.narrow} ${table.wide}`}>Schema</th>
        </tr>
      </thead>
      <tbody>
        {types.map((one) => (
          <tr key={one.type}>
            <td>
              <button type="button" className={`${css.open} ${table.main}`} onClick={() => edit(one)}>
                {one.type}
              </button>
              {one.version !== null && <span className={table.quiet}> version {one.version}</span>}
              <div className={table.quiet}>
                {one.deprecated && 'Deprecated. '}
                {one.description}
              </div>
              {one.schema !== null && <RecentCheck stream={stream} type={one.type} />}
            </td>
            <td className={`${table.narrow} ${table.wide}`}>
              {one.schema === null ? (
                <span className={table.quiet}>Any data</span>
              ) : one.onMismatch === 'refuse' ? (
                <Status tone="good">Checked</Status>
              ) : (
                <Status tone="warn">Only reported</Status>
              )}
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  )
}
