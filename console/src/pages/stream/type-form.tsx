import { Button, Checkbox, Select, Stack, Textarea, TextInput } from '@mantine/core'
import { MillraceError } from 'millrace/errors'
import { client, type EventType } from '../../api.ts'
import { Action } from '../../parts/action.tsx'
import form from '../../parts/form.module.css'
import { formValues } from '../../parts/form-values.ts'
import { unlessMissing } from '../../parts/unless-missing.ts'
import { useProblems } from '../../parts/use-problems.ts'
import { say } from '../../parts/toast.ts'
import { useAddition } from '../../parts/use-addition.ts'
import { useEdits } from '../../parts/use-edits.ts'
import { RecentCheck } from './recent-check.tsx'
import { useStreamRights } from './stream-rights.ts'
import { useAction } from '../../parts/use-action.ts'
import { Dialog } from '../../parts/dialog.tsx'

/** Describes a type of events, or changes what was said of one. Undefined: neither. */
export function TypeForm(props: { stream: string; of: EventType | 'new' | undefined; close: () => void }) {
  const { stream, of, close } = props
  return (
    <Dialog
      opened={of !== undefined}
      onClose={close}
      title={of === 'new' ? 'Describe an event type' : of?.type}
      size="lg"
    >
      {of !== undefined && <Fields stream={stream} of={of === 'new' ? undefined : of} close={close} />}
    </Dialog>
  )
}

function Fields(props: { stream: string; of: EventType | undefined; close: () => void }) {
  const { stream, close } = props
  const { mayDescribe } = useStreamRights(stream)
  const { shown: of, ref, changesOf } = useEdits(props.of, readType)
  const add = useAddition()
  const { mutate, isPending, error } = useAction({
    async mutationFn(given: FormData) {
      if (of !== undefined) return changeType(stream, of.type, changesOf(given))
      const [name, values] = [formValues(given).text('type'), readType(given)]
      const put = () => client.eventTypes.set(stream, name, values)
      await add({ field: 'type', name, values, find: () => findType(stream, name), put })
    },
    onSuccess() {
      say('Saved.')
      close()
    },
  })
  const problems = useProblems(error, ['type', 'description', 'example', 'schema', 'version'])
  const shown = (value: unknown): string => (value == null ? '' : JSON.stringify(value, null, 2))
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault()
        mutate(new FormData(event.currentTarget))
      }}
    >
      <fieldset ref={ref} disabled={!mayDescribe} style={{ display: 'contents' }}>
        <Stack gap="md">
          {of?.schema != null && <RecentCheck stream={stream} type={of.type} />}
          {of === undefined && (
            <TextInput
              name="type"
              label="Type"
              placeholder="order.created"
              required
              error={problems.at('type')}
              data-autofocus
            />
          )}
          <Textarea
            name="description"
            label="Description"
            description="Your customers read this"
            defaultValue={of?.description}
            autosize
            error={problems.at('description')}
          />
          <Textarea
            name="example"
            label="Example"
            description="Sample data, as JSON"
            defaultValue={shown(of?.example)}
            autosize
            minRows={3}
            maxRows={12}
            error={problems.at('example')}
            classNames={{ input: form.code }}
          />
          <Textarea
            name="schema"
            label="JSON Schema"
            description="The data has to match it. Empty: any data"
            defaultValue={shown(of?.schema)}
            autosize
            minRows={3}
            maxRows={16}
            error={problems.at('schema')}
            classNames={{ input: form.code }}
          />
          <div className={form.pair}>
            <Select
              name="onMismatch"
              label="Events that do not match the schema"
              defaultValue={of?.onMismatch ?? 'refuse'}
              allowDeselect={false}
              data={[
                { value: 'refuse', label: 'are rejected' },
                { value: 'report', label: 'are published, with a warning in the log' },
              ]}
            />
            <TextInput
              name="version"
              label="Version"
              defaultValue={of?.version ?? ''}
              error={problems.at('version')}
            />
          </div>
          <Checkbox
            name="deprecated"
            label="Deprecated: receivers should no longer rely on it"
            defaultChecked={of?.deprecated}
          />
          {problems.rest !== null && (
            <p className={form.problem} role="alert">
              {problems.rest}
            </p>
          )}
          {mayDescribe && (
            <div className={form.end}>
              {of !== undefined && (
                <Action
                  run={async () => {
                    await unlessMissing(client.eventTypes.remove(stream, of.type))
                    close()
                  }}
                  done="Removed. Events of this type are no longer checked."
                >
                  Remove this type
                </Action>
              )}
              <Button type="submit" loading={isPending}>
                Save
              </Button>
            </div>
          )}
        </Stack>
      </fieldset>
    </form>
  )
}

type TypeValues = Omit<EventType, 'type' | 'updatedAt'>

function readType(given: FormData): TypeValues {
  const { text, json } = formValues(given)
  return {
    description: text('description'),
    example: json('example'),
    schema: json('schema') as EventType['schema'],
    version: text('version') || null,
    deprecated: given.has('deprecated'),
    onMismatch: text('onMismatch') === 'report' ? 'report' : 'refuse',
  }
}

async function findType(stream: string, name: string): Promise<EventType | undefined> {
  return (await client.eventTypes.list(stream)).find(({ type }) => type === name)
}

/** The API replaces the whole type, so the changes go over what it is now. */
async function changeType(stream: string, name: string, changes: Partial<TypeValues>): Promise<void> {
  const found = await findType(stream, name)
  if (found === undefined) throw new MillraceError('NOT_FOUND', 'this type no longer exists')
  const { type, updatedAt: _, ...values } = found
  await client.eventTypes.set(stream, type, { ...values, ...changes })
}
