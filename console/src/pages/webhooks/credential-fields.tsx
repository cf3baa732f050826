import { Checkbox, NativeSelect, Textarea, TextInput } from '@mantine/core'
import { useState, type ReactNode } from 'react'
import type { Webhook } from '../../api.ts'
import {
  authChoices,
  authInputs,
  credentialWords as words,
  type AuthChoice,
} from '../../parts/credentials-form.ts'

/** A webhook's authentication and secret headers. What is stored is never shown, so empty fields keep it. */
export function CredentialFields(props: {
  of?: Webhook
  problemAt: (name: string) => string | null
}): ReactNode {
  const { of, problemAt } = props
  const [choice, choose] = useState<AuthChoice>('keep')
  const stored: Partial<Record<string, string>> = { ...of?.auth }
  const names = of?.secretHeaderNames.join(', ')
  return (
    <>
      <Textarea
        name="secretHeaders"
        label={words.headers}
        description={names ? words.savedHeaders(names) : words.headersHelp}
        placeholder="x-api-key: …"
        spellCheck={false}
        autosize
        minRows={1}
        error={problemAt('secretHeaders')}
      />
      {names && <Checkbox name="removeHeaders" label={words.removeHeaders} />}
      <NativeSelect
        name="auth"
        label={words.auth}
        value={choice}
        onChange={(event) => choose(event.currentTarget.value as AuthChoice)}
        data={authChoices(words, of?.auth?.type).map(([value, label]) => ({ value, label }))}
        error={problemAt('auth')}
      />
      {authInputs[choice]?.map((input) => (
        <TextInput
          key={input.name}
          {...input}
          label={words[input.name]}
          defaultValue={stored[input.name]}
          error={problemAt(`auth.${input.name}`)}
        />
      ))}
      {choice === 'oauth2' && (
        <Checkbox name="inBody" label={words.inBody} defaultChecked={stored.clientAuth === 'body'} />
      )}
    </>
  )
}
