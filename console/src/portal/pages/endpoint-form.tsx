import { useState, type ReactNode } from 'react'
import { credentialsIn, hasCredentials, type Credentials } from '../../parts/credentials-form.ts'
import { isChat } from '../../parts/webhook-formats.ts'
import { useAccess, type Endpoint } from '../api.ts'
import { Button } from '../parts/button.tsx'
import { EndpointFilter } from '../parts/endpoint-filter.tsx'
import { Checkbox, TextField } from '../parts/fields.tsx'
import { Problem, problemText } from '../parts/states.tsx'
import { useDeveloperTexts } from '../texts/developer-texts.ts'
import { useEndpointTexts } from '../texts/endpoint-texts.ts'
import { useTexts } from '../texts/texts.ts'
import { AuthField, HeadersField } from './credential-fields.tsx'
import css from './endpoint-form.module.css'
import { FormatField, useFormatOf } from './format-field.tsx'
import { TypesField } from './types-field.tsx'
import { useAction } from '../../parts/use-action.ts'

/** What a customer chooses of an endpoint. */
export type EndpointInput = Pick<Endpoint, 'url' | 'description'> &
  Partial<Pick<Endpoint, 'types' | 'format' | 'logAnswers'>> &
  Credentials

const chatUrls = {
  slack: 'https://hooks.slack.com/services/…',
  discord: 'https://discord.com/api/webhooks/…',
}

/** Adds an endpoint, or changes one. */
export function EndpointForm(props: {
  of?: Endpoint
  submit: string
  /** Returns the endpoint if the form stays. */
  save: (input: EndpointInput) => Promise<Endpoint | void>
  cancel?: ReactNode
}) {
  const { of, submit, save, cancel } = props
  const t = useTexts()
  const words = useEndpointTexts()
  const [types, setTypes] = useState(of?.types ?? null)
  const { formats } = useAccess()
  const [format, setFormat] = useState(of === undefined ? formats[0] : undefined)
  const service = (useFormatOf(of) ?? format)?.chat
  const isHidden = of !== undefined && isChat(of)
  // undefined until the customer chooses, so that saving keeps what the operator has set meanwhile
  const [logAnswers, setLogAnswers] = useState<boolean>()
  const [isEmpty, setEmpty] = useState(false)
  const { mutate, isPending, error, shown, round } = useSave(of, save)
  const problem = error === null ? null : problemText(t, error)
  const { localHint } = useDeveloperTexts()
  const urlProblem =
    isHidden || service ? (
      t.badUrl
    ) : (
      <>
        <span>{t.badUrl}</span>
        <br />
        {localHint}
      </>
    )
  const onSubmit = (given: FormData): void => {
    const text = (name: string): string => String(given.get(name) ?? '').trim()
    const chosen = types === null || !given.has('types') ? types : text('types').split(/\s+/).filter(Boolean)
    // if the link hides all of an endpoint's types, they stay as they are
    const lacksTypes = chosen?.length === 0 && of?.types?.length !== 0
    setEmpty(lacksTypes)
    if (!lacksTypes)
      mutate(() => ({
        // a hidden URL stays if it is sent back
        url: text('url') || (shown?.url ?? ''),
        description: text('description') || null,
        ...(chosen?.length !== 0 && { types: chosen }),
        ...(format && { format: format.name }),
        ...(logAnswers !== undefined && { logAnswers }),
        ...credentialsIn(given),
      }))
  }
  return (
    <form
      className={css.form}
      onSubmit={(event) => {
        event.preventDefault()
        onSubmit(new FormData(event.currentTarget))
      }}
    >
      {of === undefined && <FormatField value={format} onChange={setFormat} />}
      <TextField
        key={round}
        label={t.url}
        name="url"
        type="url"
        inputMode="url"
        placeholder={service ? chatUrls[service] : 'https://example.com/webhooks'}
        help={
          [isHidden && words.hiddenUrl, service && words.chatUrl[service]].filter(Boolean).join(' ') ||
          undefined
        }
        // a browser must not offer the secret URL again
        autoComplete={isHidden || service ? 'off' : undefined}
        defaultValue={isHidden ? '' : shown?.url}
        required={!isHidden}
        problem={problem === t.badUrl ? urlProblem : null}
      />
      <TextField
        label={t.description}
        note={t.optional}
        name="description"
        maxLength={1024}
        defaultValue={of?.description ?? ''}
      />
      <TypesField value={types} onChange={setTypes} problem={isEmpty ? t.chooseOne : null} />
      {of !== undefined && <EndpointFilter endpoint={of} />}
      {!isHidden && service === undefined && (
        <>
          <AuthField key={`auth ${round}`} of={shown} />
          <HeadersField key={`headers ${round}`} of={shown} />
        </>
      )}
      <Checkbox
        label={t.logAnswers}
        help={words.logAnswersHelp}
        isChecked={logAnswers ?? of?.logAnswers ?? false}
        onChange={setLogAnswers}
      />
      {problem !== t.badUrl && <Problem error={error} />}
      <div className={css.actions}>
        <Button type="submit" look="main" isBusy={isPending}>
          {submit}
        </Button>
        {cancel}
      </div>
    </form>
  )
}

/** Saves what a function reads from the form. `round` changes when the fields have to forget credentials. */
function useSave(of: Endpoint | undefined, save: (input: EndpointInput) => Promise<Endpoint | void>) {
  const [{ saved, round }, setSaved] = useState<{ saved?: Endpoint; round: number }>({ round: 0 })
  const mutation = useAction({
    async mutationFn(read: () => EndpointInput) {
      const input = read()
      const endpoint = await save(input)
      if (endpoint && hasCredentials(input)) setSaved({ saved: endpoint, round: round + 1 })
    },
  })
  return { ...mutation, shown: saved ?? of, round }
}
