import { Checkbox } from '@mantine/core'
import { useInfiniteQuery } from '@tanstack/react-query'
import IconCircleCheck from '@tabler/icons-react/icons/IconCircleCheck'
import { useState } from 'react'
import { client, type DeadLetter } from '../../api.ts'
import { Bulk, type BulkAction } from '../../parts/bulk.tsx'
import { count, errorLine } from '../../parts/format.ts'
import { Json } from '../../parts/json.tsx'
import { More } from '../../parts/more.tsx'
import { Panel } from '../../parts/page.tsx'
import { useSelection } from '../../parts/selection.ts'
import { Answer, Empty } from '../../parts/states.tsx'
import table from '../../parts/table.module.css'
import { When } from '../../parts/when.tsx'
import { useMay } from '../../shell/grant.ts'
import css from './queue.module.css'
import { Dialog } from '../../parts/dialog.tsx'

/** So many go with one request. */
const bulkSize = 100

/** What ran out of attempts: to be sent again, or deleted. */
export function DeadLetters({ queue }: { queue: string }) {
  const letters = useInfiniteQuery({
    queryKey: ['queue', queue, 'dead'],
    queryFn: ({ pageParam, signal }) =>
      client.queue(queue).deadLetters({ cursor: pageParam, limit: 100, signal }),
    initialPageParam: undefined as number | undefined,
    getNextPageParam: ({ next }) => next ?? undefined,
  })
  return (
    <Panel>
      <Answer query={letters}>
        {({ pages }) => {
          const found = pages.flatMap((page) => page.dead)
          if (found.length > 0) return <List queue={queue} letters={found} />
          return (
            <Empty icon={<IconCircleCheck size={20} />} title="No dead letters">
              A message that runs out of attempts is kept here with the reason.
            </Empty>
          )
        }}
      </Answer>
      <More query={letters} />
    </Panel>
  )
}

function List({ queue, letters }: { queue: string; letters: DeadLetter[] }) {
  const may = useMay()
  const selection = useSelection(letters.map(({ id }) => id))
  const [shownId, show] = useState<number>()
  const shown = letters.find(({ id }) => id === shownId)
  const selected = selection.ids.length
  const sendAgain: BulkAction<number> = {
    label: 'Send again',
    done: 'Sent again:',
    size: bulkSize,
    run: async (ids) => (await client.queue(queue).redrive({ ids })).length,
  }
  return (
    <>
      <Bulk
        ids={selection.ids}
        clear={selection.clear}
        actions={[
          ...(may('publish') ? [sendAgain] : []),
          {
            label: 'Delete',
            done: 'Deleted',
            size: bulkSize,
            ask: {
              title: `Delete ${count(selected)} dead ${selected === 1 ? 'letter' : 'letters'}?`,
              body: 'What is deleted cannot be sent again.',
              confirm: 'Delete',
              danger: true,
            },
            run: (ids) => client.queue(queue).purge({ ids }),
          },
        ]}
      />
      <table className={table.table}>
        <thead>
          <tr>
            {may('manage') && (
              <th className={css.checkbox}>
                <Checkbox
                  size="xs"
                  checked={selection.isAll}
                  onChange={selection.toggleAll}
                  aria-label="Select all"
                />
              </th>
            )}
            <th className={table.narrow}>Message</th>
            <th className={css.reason}>Reason</th>
            <th className={table.wide}>Key</th>
            <th className={`${table.number} ${table.wide}`}>Attempts</th>
            <th className={table.narrow}>Died</th>
          </tr>
        </thead>
        <tbody>
          {letters.map((letter) => (
            <tr key={letter.id}>
              {may('manage') && (
                <td className={table.above}>
                  <Checkbox
                    size="xs"
                    checked={selection.has(letter.id)}
                    onChange={() => selection.toggle(letter.id)}
                    aria-label={`Select message ${letter.id}`}
                  />
                </td>
              )}
              <td className={table.narrow}>
                <button type="button" className={`${css.open} ${table.main}`} onClick={() => show(letter.id)}>
                  {letter.type ?? letter.id}
                </button>
              </td>
              <td className={table.cut}>{errorLine(letter.reason)}</td>
              <td className={table.wide}>{letter.key}</td>
              <td className={`${table.number} ${table.wide}`}>{letter.attempts}</td>
              <td className={table.narrow}>
                <When at={letter.diedAt} />
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      <Dialog
        opened={shown !== undefined}
        onClose={() => show(undefined)}
        title={`Message ${shown?.id ?? ''}`}
        size="lg"
      >
        {shown !== undefined && (
          <div className={css.details}>
            <p className={css.problem}>{shown.reason}</p>
            <Json text={shown.dataText} />
          </div>
        )}
      </Dialog>
    </>
  )
}
