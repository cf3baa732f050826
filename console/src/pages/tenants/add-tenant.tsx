import { Button, TextInput } from '@mantine/core'
import IconPlus from '@tabler/icons-react/icons/IconPlus'
import { useState } from 'react'
import { client } from '../../api.ts'
import { DialogForm } from '../../parts/dialog-form.tsx'
import { formValues } from '../../parts/form-values.ts'
import { unlessMissing } from '../../parts/unless-missing.ts'
import { useAddition } from '../../parts/use-addition.ts'
import { useProblems } from '../../parts/use-problems.ts'
import { say } from '../../parts/toast.ts'
import { useMay, useOwnTenant } from '../../shell/grant.ts'
import { useAction } from '../../parts/use-action.ts'
import { Dialog } from '../../parts/dialog.tsx'

/** Puts a customer on the list. */
export function AddTenant() {
  const may = useMay()
  const [open, setOpen] = useState(false)
  const ownTenant = useOwnTenant()
  const add = useAddition()
  const { mutate, isPending, error, reset } = useAction({
    async mutationFn(given: FormData) {
      const { text } = formValues(given)
      const [name, values] = [text('tenant'), { description: text('description') || null }]
      const find = () => unlessMissing(client.tenants.get(name))
      await add({ field: 'tenant', name, values, find, put: () => client.tenants.put(name, values) })
      return name
    },
    onSuccess(name) {
      say(`Added ${name}.`)
      setOpen(false)
    },
  })
  const problems = useProblems(error, ['tenant', 'description'])
  if (!may('manage') || ownTenant !== null) return null
  return (
    <>
      <Button leftSection={<IconPlus size={15} />} onClick={() => setOpen(true)}>
        Add tenant
      </Button>
      <Dialog opened={open} onClose={() => setOpen(false)} onExitTransitionEnd={reset} title="Add a tenant">
        <DialogForm label="Add" submit={mutate} isPending={isPending} problem={problems.rest}>
          <TextInput
            name="tenant"
            label="Tenant id"
            description="Your own id for this customer, as in its events and webhooks"
            placeholder="acme"
            required
            error={problems.at('tenant')}
            data-autofocus
          />
          <TextInput name="description" label="Description" error={problems.at('description')} />
        </DialogForm>
      </Dialog>
    </>
  )
}
