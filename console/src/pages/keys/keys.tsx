import { Button, Checkbox, Group, Modal, Stack, TextInput } from '@mantine/core'
import { useInfiniteQuery, useMutation } from '@tanstack/react-query'
import IconKey from '@tabler/icons-react/icons/IconKey'
import IconPlus from '@tabler/icons-react/icons/IconPlus'
import { useState } from 'react'
import { client, type Scope } from '../../api.ts'
import { Action } from '../../parts/action.tsx'
import { Snippet } from '../../parts/copy.tsx'
import { DialogForm } from '../../parts/dialog-form.tsx'
import form from '../../parts/form.module.css'
import { More } from '../../parts/more.tsx'
import { Page, Panel } from '../../parts/page.tsx'
import { useProblems } from '../../parts/use-problems.ts'
import { Answer, Empty } from '../../parts/states.tsx'
import table from '../../parts/table.module.css'
import { When } from '../../parts/when.tsx'
import { tenantFilter } from '../../parts/tenant-filter.ts'
import { useMay } from '../../shell/grant.ts'

const scopes: Record<Scope, string> = {
  publish: 'Publish events, send messages, acquire locks',
  read: 'Read streams, process messages, see everything except webhooks',
  manage: 'Webhooks, keys, schedules, retention',
}

/** Who may call the API. */
export function KeysPage() {
  const may = useMay()
  const [adding, setAdding] = useState(false)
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
      <Modal opened={adding} onClose={() => setAdding(false)} title="Create an API key" size="lg">
        <CreateKey close={() => setAdding(false)} />
      </Modal>
    </Page>
  )
}

function List({ keys }: { keys: Awaited<ReturnType<typeof client.keys.list>>['keys'] }) {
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
        {keys.map(({ id, name, scopes, streamPrefix, tenant, createdAt }) => (
          <tr key={id}>
            <td>{name}</td>
            <td className={table.words}>{scopes.join(', ')}</td>
            <td className={table.wide}>{streamPrefix === null ? 'All' : `${streamPrefix}…`}</td>
            <td className={table.wide}>{tenant ?? 'All'}</td>
            <td className={`${table.wide} ${table.narrow}`}>
              <When at={createdAt} />
            </td>
            <td className={table.narrow}>
              <Action
                size="compact-xs"
                run={() => client.keys.revoke(id)}
                done="Revoked."
                ask={{
                  title: `Revoke “${name}”?`,
                  body: 'It stops working within 10 seconds.',
                  confirm: 'Revoke',
                  danger: true,
                }}
              >
                Revoke
              </Action>
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  )
}

function CreateKey({ close }: { close: () => void }) {
  const may = useMay()
  const { mutate, isPending, error, data } = useMutation({
    mutationFn: (given: FormData) =>
      client.keys.create({
        name: String(given.get('name')).trim(),
        scopes: given.getAll('scope') as Scope[],
        streamPrefix: String(given.get('streamPrefix')).trim() || null,
        ...tenantFilter(String(given.get('tenant')).trim()),
      }),
  })
  const problems = useProblems(error, ['name', 'streamPrefix', 'tenant'])
  if (data !== undefined) {
    return (
      <Stack gap="md">
        <p>Copy the key now: it is shown only once. Millrace stores only its hash.</p>
        <Snippet text={data.key} label="the key" />
        <Group justify="flex-end">
          <Button onClick={close}>Done</Button>
        </Group>
      </Stack>
    )
  }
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
      <Checkbox.Group label="Permissions" defaultValue={['publish']}>
        <Stack gap="xs" mt="xs">
          {Object.entries(scopes).map(([scope, description]) => (
            <Checkbox
              key={scope}
              name="scope"
              value={scope}
              label={scope}
              description={description}
              disabled={!may(scope as Scope)}
            />
          ))}
        </Stack>
      </Checkbox.Group>
      <div className={form.pair}>
        <TextInput
          name="streamPrefix"
          label="Only streams that begin with"
          description="Empty: all streams"
          error={problems.at('streamPrefix')}
        />
        <TextInput
          name="tenant"
          label="Only this tenant"
          description="Empty: all tenants"
          error={problems.at('tenant')}
        />
      </div>
    </DialogForm>
  )
}
