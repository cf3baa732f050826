import { Button, TextInput } from '@mantine/core'
import { useState, type ReactNode } from 'react'
import { client, type Tenant } from '../../api.ts'
import { DialogForm } from '../../parts/dialog-form.tsx'
import { formValues } from '../../parts/form-values.ts'
import { say } from '../../parts/toast.ts'
import { useProblems } from '../../parts/use-problems.ts'
import { useAction } from '../../parts/use-action.ts'
import { Dialog } from '../../parts/dialog.tsx'
import { useEdits } from '../../parts/use-edits.ts'
import { findTenant } from './find-tenant.ts'

interface Props {
  name: string
  /** Null: it isn't registered yet. */
  tenant: Tenant | null
}

/** Changes a customer's description and limit. */
export function EditTenant(props: Props): ReactNode {
  const [open, setOpen] = useState(false)
  return (
    <>
      <Button variant="default" onClick={() => setOpen(true)}>
        Edit
      </Button>
      <Dialog opened={open} onClose={() => setOpen(false)} title={`Edit ${props.name}`}>
        <Fields {...props} close={() => setOpen(false)} />
      </Dialog>
    </>
  )
}

function readTenant(given: FormData): Pick<Tenant, 'description' | 'maxWebhooks'> {
  const { text, number } = formValues(given)
  return { description: text('description') || null, maxWebhooks: number('maxWebhooks') }
}

function Fields({ name, tenant, close }: Props & { close: () => void }): ReactNode {
  const { shown, ref, changesOf } = useEdits(tenant, readTenant)
  const { mutate, isPending, error } = useAction({
    async mutationFn(given: FormData) {
      const changes = changesOf(given)
      await findTenant(name)
      await client.tenants.put(name, changes)
    },
    onSuccess() {
      say('Saved.')
      close()
    },
  })
  const problems = useProblems(error, ['description', 'maxWebhooks'])
  return (
    <DialogForm label="Save" submit={mutate} isPending={isPending} problem={problems.rest} close={close}>
      <input type="hidden" ref={ref} />
      <TextInput
        name="description"
        label="Description"
        defaultValue={shown?.description ?? ''}
        error={problems.at('description')}
        data-autofocus
      />
      <TextInput
        name="maxWebhooks"
        label="Limit of webhooks"
        description="It binds the tenant’s portal links and keys, but not you. Lowering it removes nothing. Empty: 500 on each stream"
        inputMode="numeric"
        defaultValue={shown?.maxWebhooks ?? ''}
        error={problems.at('maxWebhooks')}
      />
    </DialogForm>
  )
}
