import { useState, type ChangeEvent, type ComponentProps } from 'react'
import type { Webhook } from '../api.ts'
import { authInputs, type AuthChoice, type AuthInput } from './credentials-form.ts'

type Input = ComponentProps<'input'>

interface AuthFields {
  choice: AuthChoice
  choose: (choice: AuthChoice) => void
  inputs: (AuthInput & Pick<Input, 'value' | 'placeholder' | 'onChange'> & { isOptional: boolean })[]
  /** The checkbox of OAuth 2; null: there is none. */
  inBody: Pick<Input, 'name' | 'checked' | 'onChange'> | null
}

/**
 * The fields of a webhook's authentication. A stored OAuth 2 client is shown, so that it can be checked. Editing a field
 * replaces the client, which needs its secret again.
 *
 * @param unchanged stands in for the stored secret
 */
export function useAuthFields(stored: Webhook['auth'] | undefined, unchanged: string): AuthFields {
  const [choice, setChoice] = useState<AuthChoice>('keep')
  const [edits, setEdits] = useState<Record<string, string>>({})
  const values: Partial<Record<string, string>> = { ...stored, ...edits }
  const shown = choice === 'keep' && stored?.type === 'oauth2' ? 'oauth2' : choice
  const edit = (name: string, value: string): void => {
    setChoice(shown)
    setEdits((earlier) => ({ ...earlier, [name]: value }))
  }
  return {
    choice,
    choose(next) {
      setChoice(next)
      setEdits({})
    },
    inputs: (authInputs[shown] ?? []).map((input) => ({
      ...input,
      ...(choice === 'keep' && input.type === 'password' && { required: false, placeholder: unchanged }),
      isOptional: !input.required,
      value: values[input.name] ?? '',
      onChange: ({ target }: ChangeEvent<HTMLInputElement>) => edit(input.name, target.value),
    })),
    inBody:
      shown === 'oauth2'
        ? {
            name: 'inBody',
            checked: values.clientAuth === 'body',
            onChange: ({ target }) => edit('clientAuth', target.checked ? 'body' : 'basic'),
          }
        : null,
  }
}
