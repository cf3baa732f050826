import type { Client } from 'millrace/client'
import { invalidInput } from './invalid-input.ts'
import type { credentialWords } from './credential-words.ts'
import { formValues } from './form-values.ts'

type Change = Parameters<Client['webhooks']['update']>[1]
export type Credentials = Pick<Change, 'auth' | 'secretHeaders'>

/** The values of the form's field `auth`. */
export type AuthChoice = 'keep' | 'remove' | 'basic' | 'oauth2'

export interface AuthInput {
  name: 'username' | 'password' | 'tokenUrl' | 'clientId' | 'clientSecret' | 'scope' | 'audience'
  type?: 'url' | 'password'
  required?: boolean
  autoComplete: string
}

const plain = { autoComplete: 'off' }
// keeps browsers from filling in the login of the site
const hidden = { type: 'password', autoComplete: 'new-password' } as const

/** The text fields that each choice needs. */
export const authInputs: Partial<Record<AuthChoice, AuthInput[]>> = {
  basic: [
    { name: 'username', required: true, ...plain },
    { name: 'password', ...hidden },
  ],
  oauth2: [
    { name: 'tokenUrl', type: 'url', required: true, ...plain },
    { name: 'clientId', required: true, ...plain },
    { name: 'clientSecret', required: true, ...hidden },
    { name: 'scope', ...plain },
    { name: 'audience', ...plain },
  ],
}

/** What can be chosen, with labels. @param stored the type of the authentication that the webhook has */
export function authChoices(
  words: typeof credentialWords,
  stored?: 'basic' | 'oauth2',
): [AuthChoice, string][] {
  const types = { basic: 'Basic', oauth2: 'OAuth 2' }
  const first = stored
    ? { keep: `${words.keep} (${types[stored]})`, remove: words.none }
    : { keep: words.none }
  return Object.entries({ ...first, ...types }) as [AuthChoice, string][]
}

/** The credentials that a form changes. @throws INVALID_INPUT */
export function credentialsIn(given: FormData): Credentials {
  const { text } = formValues(given)
  return {
    ...(text('auth') !== 'keep' && { auth: authIn(given) }),
    ...((text('secretHeaders') !== '' || given.has('removeHeaders')) && {
      secretHeaders: headersIn(given, 'secretHeaders'),
    }),
  }
}

function authIn(given: FormData): Change['auth'] {
  const { text } = formValues(given)
  const type = text('auth')
  if (type === 'basic') return { type, username: text('username'), password: String(given.get('password')) }
  if (type !== 'oauth2') return null
  return {
    type,
    tokenUrl: text('tokenUrl'),
    clientId: text('clientId'),
    clientSecret: text('clientSecret'),
    scope: text('scope') || undefined,
    audience: text('audience') || undefined,
    clientAuth: given.has('inBody') ? 'body' : 'basic',
  }
}

/** Reads a field with a header on each line. @throws INVALID_INPUT */
export function headersIn(given: FormData, field: string): Record<string, string> {
  const lines = formValues(given)
    .text(field)
    .split('\n')
    .filter((line) => line.trim() !== '')
  return Object.fromEntries(
    lines.map((line) => {
      const [, name, value] = /^([^:]+):(.*)$/.exec(line.trim()) ?? []
      if (name === undefined || value === undefined)
        throw invalidInput(field, 'must have a name, a colon and a value on each line')
      return [name.trim(), value.trim()]
    }),
  )
}
