import { Button, Group, TextInput } from '@mantine/core'
import { useInfiniteQuery } from '@tanstack/react-query'
import IconKey from '@tabler/icons-react/icons/IconKey'
import IconPlus from '@tabler/icons-react/icons/IconPlus'
import { useContext, useState } from 'react'
import { client, type ApiKey } from '../../api.ts'
import { Action } from '../../parts/action.tsx'
import { Snippet } from '../../parts/copy.tsx'
import { DialogForm } from '../../parts/dialog-form.tsx'
import form from '../../parts/form.module.css'
import { formValues } from '../../parts/form-values.ts'
import { More } from '../../parts/more.tsx'
import { Page, Panel } from '../../parts/page.tsx'
import { ShownOnce } from '../../parts/shown-once.tsx'
import { useProblems } from '../../parts/use-problems.ts'
import { Answer, Empty } from '../../parts/states.tsx'
import table from '../../parts/table.module.css'
import { When } from '../../parts/when.tsx'
import { tenantFilter } from '../../parts/tenant-filter.ts'
import { GrantContext, useMay, useOwnTenant } from '../../shell/grant.ts'
import { EditKey } from './edit-key.tsx'
import { ScopesField, scopesIn, StreamsField, streamsIn } from './key-fields.tsx'
import { useAction } from '../../parts/use-action.ts'
import { Dialog } from '../../parts/dialog.tsx'

/** Who may call the API. */
export function KeysPage() {
  const may = useMay()
  const [adding, setAdding] = useState(false)
  const [made, setMade] = useState<string>()
  const keys = useInfiniteQuery({
    queryKey: ['keys'],
    queryFn: ({ pageParam, signal }) => client.keys.list({ cursor: pageParam, limit: 100, signal }),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: ({ next }) => next ?? undefined,
  })
  const add = may('manage') && (
    <Button leftSection={<IconPlus size={15} />} onClick={() => setAdding(true)}>
      Create key
    </Button>
  )
  return (
    <Page title="API keys" actions={add}>
      <Panel>
        <Answer query={keys}>
          {({ pages }) => {
            const found = pages.flatMap((page) => page.keys)
            if (found.length > 0) return <List keys={found} />
            return (
              <Empty icon={<IconKey size={20} />} title="No API keys yet" actions={add}>
                So far, only the root key works. Give each app its own key, with only the permissions it
                needs.
              </Empty>
            )
          }}
        </Answer>
        <More query={keys} />
      </Panel>
      <Dialog opened={adding} onClose={() => setAdding(false)} title="Create an API key" size="lg">
        <CreateKey show={setMade} close={() => setAdding(false)} />
      </Dialog>
      {made !== undefined && (
        <ShownOnce title="Your new API key" close={() => setMade(undefined)}>
          <p>Copy the key now: it is shown only once. Millrace stores only its hash.</p>
          <Snippet text={made} label="the key" />
        </ShownOnce>
      )}
    </Page>
  )
}

function List({ keys }: { keys: ApiKey[] }) {
  const mayEdit = useOwnTenant() === null
  return (
    <table className={table.table}>
      <thead>
        <tr>
          <th>Name</th>
          <th>May</th>
          <th className={table.wide}>Streams</th>
          <th className={table.wide}>Tenant</th>
          <th className={`${table.wide} ${table.narrow}`}>Created</th>
          <th className={table.narrow}>Actions</th>
        </tr>
      </thead>
      <tbody>
        {keys.map((key) => (
          <tr key={key.id}>
            <td>{key.name}</td>
            <td className={table.words}>{key.scopes.join(', ')}</td>
            <td className={table.wide}>{streamsText(key)}</td>
            <td className={table.wide}>{key.tenant ?? 'All'}</td>
            <td className={`${table.wide} ${table.narrow}`}>
              <When at={key.createdAt} />
            </td>
            <td className={table.narrow}>
              <Group gap="xs" wrap="nowrap">
                {mayEdit && <EditKey apiKey={key} />}
                <Action
                  size="compact-xs"
                  run={() => client.keys.revoke(key.id)}
                  done="Revoked."
                  ask={{
                    title: `Revoke “${key.name}”?`,
                    body: 'It stops working within 10 seconds.',
                    confirm: 'Revoke',
                    danger: true,
                  }}
                >
                  Revoke
                </Action>
              </Group>
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  )
}

function streamsText({ streams, streamPrefix }: ApiKey): string {
  if (streams !== null) return streams.join(', ') || 'None yet, so it is refused'
  return streamPrefix === null ? 'All' : `${streamPrefix}…`
}

function CreateKey({ show, close }: { show: (key: string) => void; close: () => void }) {
  const { scopes, streams, tenant: ownTenant } = useContext(GrantContext)
  const [tenant, setTenant] = useState('')
  const hasTenant = ownTenant !== null || tenant !== ''
  const { mutate, isPending, error } = useAction({
    mutationFn: (given: FormData) =>
      client.keys.create({
        name: String(given.get('name')).trim(),
        scopes: scopesIn(given),
        streams: streamsIn(given),
        streamPrefix: formValues(given).text('streamPrefix') || null,
        ...tenantFilter(tenant),
      }),
    onSuccess({ key }) {
      show(key)
      close()
    },
  })
  const problems = useProblems(error, ['name', 'streams', 'streamPrefix', 'tenant'])
  return (
    <DialogForm label="Create" submit={mutate} isPending={isPending} problem={problems.rest} close={close}>
      <TextInput
        name="name"
        label="What it is for"
        placeholder="Checkout service"
        required
        error={problems.at('name')}
        data-autofocus
      />
      <ScopesField initial={scopes.filter((scope) => scope === 'publish')} />
      {ownTenant === null && (
        <TextInput
          name="tenant"
          label="Only this tenant"
          description="Empty: all tenants"
          onChange={(event) => setTenant(event.currentTarget.value.trim())}
          error={problems.at('tenant')}
        />
      )}
      <div className={form.pair}>
        <StreamsField description="For a tenant’s key, separated by commas" error={problems.at('streams')} />
        {streams === null && (
          <TextInput
            name="streamPrefix"
            label="Only streams that begin with"
            description={hasTenant ? 'Instead of their names' : 'Empty: all streams'}
            error={problems.at('streamPrefix')}
          />
        )}
      </div>
    </DialogForm>
  )
}
