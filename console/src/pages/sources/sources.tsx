import { Button } from '@mantine/core'
import { useInfiniteQuery } from '@tanstack/react-query'
import IconInbox from '@tabler/icons-react/icons/IconInbox'
import IconPlus from '@tabler/icons-react/icons/IconPlus'
import { useState, type ReactNode } from 'react'
import { client } from '../../api.ts'
import { More } from '../../parts/more.tsx'
import { Page, Panel } from '../../parts/page.tsx'
import { Answer, Empty } from '../../parts/states.tsx'
import { stillTrue } from '../../parts/still-true.ts'
import { useMay } from '../../shell/grant.ts'
import type { Source } from './providers.ts'
import { SourceForm } from './source-form.tsx'
import { SourcePanel } from './source-panel.tsx'
import css from './sources.module.css'

/** The addresses at which providers' webhooks arrive. */
export function SourcesPage(): ReactNode {
  const [editing, setEditing] = useState<Source | 'new' | null>(null)
  const mayChange = useMay()('manage', 'read', 'publish')
  const sources = useInfiniteQuery({
    queryKey: ['sources'],
    queryFn: ({ pageParam, signal }) => client.sources.list({ cursor: pageParam, limit: 25, signal }),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: ({ next }) => next ?? undefined,
  })
  const found = stillTrue(sources)?.pages.flatMap((page) => page.sources) ?? []
  const newest = found.find(({ name }) => editing !== 'new' && name === editing?.name)
  const add = mayChange && stillTrue(sources) !== undefined && (
    <Button leftSection={<IconPlus size={15} />} onClick={() => setEditing('new')}>
      Add source
    </Button>
  )
  return (
    <Page title="Sources" actions={add}>
      {found.length === 0 && (
        <Panel>
          <Answer query={sources}>
            {() => (
              <Empty icon={<IconInbox size={20} />} title="No sources yet" actions={add}>
                A source turns the webhooks of Stripe, GitHub or another provider into events. Add one here,
                or with <code>app.source</code> in your code.
              </Empty>
            )}
          </Answer>
        </Panel>
      )}
      <div className={css.list}>
        {found.map((source) => (
          <SourcePanel
            key={source.name}
            source={source}
            edit={mayChange ? () => setEditing(source) : undefined}
          />
        ))}
      </div>
      <More query={sources} />
      <SourceForm editing={newest ?? editing} close={() => setEditing(null)} />
    </Page>
  )
}
