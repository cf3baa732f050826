import { Button, TextInput } from '@mantine/core'
import { useState, type ReactNode } from 'react'
import { client, type Tenant } from '../../api.ts'
import { DialogForm } from '../../parts/dialog-form.tsx'
import { formValues } from '../../parts/form-values.ts'
import { say } from '../../parts/toast.ts'
import { useProblems } from '../../parts/use-problems.ts'
import { useAction } from '../../parts/use-action.ts'
import { Dialog } from '../../parts/dialog.tsx'

/** Changes a customer's description and limit. `tenant` is null if it isn't registered yet. */
export function EditTenant({ name, tenant }: { name: string; tenant: Tenant | null }): ReactNode {
  const [open, setOpen] = useState(false)
  const { mutate, isPending, error, reset } = useAction({
    async mutationFn(given: FormData) {
      const { text, number } = formValues(given)
      await client.tenants.put(name, {
        description: text('description') || null,
        maxWebhooks: number('maxWebhooks'),
      })
    },
    onSuccess() {
      say('Saved.')
      setOpen(false)
    },
  })
  const problems = useProblems(error, ['description', 'maxWebhooks'])
  return (
    <>
      <Button variant="default" onClick={() => setOpen(true)}>
        Edit
      </Button>
      <Dialog opened={open} onClose={() => setOpen(false)} onExitTransitionEnd={reset} title={`Edit ${name}`}>
        <DialogForm label="Save" submit={mutate} isPending={isPending} problem={problems.rest}>
          <TextInput
            name="description"
            label="Description"
            defaultValue={tenant?.description ?? ''}
            error={problems.at('description')}
            data-autofocus
          />
          <TextInput
            name="maxWebhooks"
            label="Limit of webhooks"
            description="It binds the tenant’s portal links and keys, but not you. Lowering it removes nothing. Empty: 500 on each stream"
            inputMode="numeric"
            defaultValue={tenant?.maxWebhooks ?? ''}
            error={problems.at('maxWebhooks')}
          />
        </DialogForm>
      </Dialog>
    </>
  )
}
