import type { ReactNode } from 'react'
import { authChoices } from '../../parts/credentials-form.ts'
import { useAuthFields } from '../../parts/use-auth-fields.ts'
import type { Endpoint } from '../api.ts'
import { Choices, TextField } from '../parts/fields.tsx'
import { useEndpointTexts } from '../texts/endpoint-texts.ts'
import { useTexts } from '../texts/texts.ts'
import css from './types-field.module.css'

/** How requests log in at the customer's server. */
export function AuthField({ of }: { of?: Endpoint }): ReactNode {
  const { optional } = useTexts()
  const words = useEndpointTexts().credentials
  const { choice, choose, inputs, inBody } = useAuthFields(of?.auth, words.keep)
  return (
    <fieldset className={css.field}>
      <legend>{words.auth}</legend>
      <Choices label={words.auth} value={choice} onChange={choose} of={authChoices(words, of?.auth?.type)} />
      <input type="hidden" name="auth" value={choice} />
      {inputs.map(({ isOptional, ...input }) => (
        <TextField
          key={input.name}
          {...input}
          label={words[input.name]}
          note={isOptional ? optional : undefined}
        />
      ))}
      {inBody && (
        <label className={css.choice}>
          <input type="checkbox" {...inBody} />
          {words.inBody}
        </label>
      )}
    </fieldset>
  )
}

/** The customer's own headers. Left empty, it keeps the stored ones. */
export function HeadersField({ of }: { of?: Endpoint }): ReactNode {
  const { optional } = useTexts()
  const words = useEndpointTexts().credentials
  const names = of?.secretHeaderNames.join(', ')
  return (
    <div className={css.field}>
      <TextField
        name="secretHeaders"
        label={words.headers}
        note={optional}
        rows={2}
        placeholder="x-api-key: …"
        help={names ? words.savedHeaders(names) : words.headersHelp}
      />
      {names && (
        <label className={css.choice}>
          <input type="checkbox" name="removeHeaders" />
          {words.removeHeaders}
        </label>
      )}
    </div>
  )
}
