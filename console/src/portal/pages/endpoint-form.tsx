import { useState, type ReactNode } from 'react'
import { credentialsIn, type Credentials } from '../../parts/credentials-form.ts'
import { formValues } from '../../parts/form-values.ts'
import { invalidInput } from '../../parts/invalid-input.ts'
import { useAction } from '../../parts/use-action.ts'
import { useEdits } from '../../parts/use-edits.ts'
import { isChat } from '../../parts/webhook-formats.ts'
import { useAccess, type Endpoint } from '../api.ts'
import { Button, ButtonLink } from '../parts/button.tsx'
import { EndpointFilter } from '../parts/endpoint-filter.tsx'
import { Checkbox, TextField } from '../parts/fields.tsx'
import { Outcome, type NoticeProps } from '../parts/notice.tsx'
import { Problem } from '../parts/problem.tsx'
import { useDeveloperTexts } from '../texts/developer-texts.ts'
import { useEndpointTexts } from '../texts/endpoint-texts.ts'
import { useProblemTexts } from '../texts/problem-texts.ts'
import { useTexts } from '../texts/texts.ts'
import { AuthField, HeadersField } from './credential-fields.tsx'
import css from './endpoint-form.module.css'
import { fieldProblems } from './field-problems.ts'
import { FormatField, useFormatOf } from './format-field.tsx'
import { TypesField, typesIn } from './types-field.tsx'
import { keepSecret } from './uncopied-secrets.ts'

/** What a customer chooses of an endpoint. */
type EndpointInput = Pick<Endpoint, 'url' | 'description' | 'types' | 'logAnswers'> & Credentials

/** How the last attempt to save has ended, and what the fields had then. */
interface Attempt {
  error: Error | null
  variables: FormData | undefined
}

const chatUrls = {
  slack: 'https://hooks.slack.com/services/…',
  discord: 'https://discord.com/api/webhooks/…',
}

/** Adds an endpoint. */
export function AddForm({ onAdded }: { onAdded: (made: Endpoint & { secret: string }) => void }): ReactNode {
  const t = useTexts()
  const { client, stream, formats } = useAccess()
  const [format, setFormat] = useState(formats[0])
  const add = useAction({
    mutationFn: (given: FormData) =>
      client.webhooks.create({
        stream,
        ...(format && { format: format.name }),
        ...withTypes(inputIn(given)),
      }),
    onSuccess(made) {
      keepSecret(made.id, made.secret)
      onAdded(made)
    },
  })
  return (
    <Form onSubmit={add.mutate}>
      <FormatField value={format} onChange={setFormat} />
      <Fields service={format?.chat} attempt={add} />
      <div className={css.actions}>
        <Button type="submit" look="main" isBusy={add.isPending}>
          {t.addEndpoint}
        </Button>
        {/* leaving wouldn't stop it */}
        {!add.isPending && <ButtonLink href="#/">{t.cancel}</ButtonLink>}
      </div>
    </Form>
  )
}

/** Changes an endpoint, and sends only what the customer has changed. */
export function ChangeForm({ endpoint, onSaved }: { endpoint: Endpoint; onSaved: () => void }): ReactNode {
  const t = useTexts()
  const { client } = useAccess()
  const { shown, key, ref, changesOf, restart } = useEdits(endpoint, inputIn)
  const [notice, tell] = useState<NoticeProps>()
  const save = useAction({
    mutationFn: (given: FormData) => client.webhooks.update(endpoint.id, withTypes(changesOf(given))),
    onMutate: () => tell(undefined),
    onSuccess(saved) {
      restart(saved)
      tell({ title: t.saved })
      onSaved()
    },
  })
  const service = useFormatOf(endpoint)?.chat
  return (
    <>
      <Form onSubmit={save.mutate} onChange={() => tell(undefined)}>
        <div key={key} ref={ref} className={css.form}>
          <Fields of={shown} service={service} attempt={save} />
        </div>
        <div className={css.actions}>
          <Button type="submit" look="main" isBusy={save.isPending}>
            {t.save}
          </Button>
        </div>
      </Form>
      <Outcome notice={notice} />
    </>
  )
}

function Form(props: {
  onSubmit: (given: FormData) => void
  onChange?: () => void
  children: ReactNode
}): ReactNode {
  const { onSubmit, ...form } = props
  return (
    <form
      {...form}
      className={css.form}
      onSubmit={(event) => {
        event.preventDefault()
        onSubmit(new FormData(event.currentTarget))
      }}
    />
  )
}

function Fields(props: {
  of?: Endpoint
  service: keyof typeof chatUrls | undefined
  attempt: Attempt
}): ReactNode {
  const { of, service, attempt } = props
  const t = useTexts()
  const words = useEndpointTexts()
  const problemTexts = useProblemTexts()
  const { localHint } = useDeveloperTexts()
  const isHidden = of !== undefined && isChat(of)
  const isForChat = isHidden || service !== undefined
  const problems = fieldProblems(problemTexts, attempt.error, attempt.variables)
  const urlProblem =
    problems.url === problemTexts.badUrl && !isForChat ? (
      <>
        <span>{problems.url}</span>
        <br />
        {localHint}
      </>
    ) : (
      problems.url
    )
  return (
    <>
      <TextField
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
        autoComplete={isForChat ? 'off' : undefined}
        defaultValue={isHidden ? '' : of?.url}
        required={!isHidden}
        problem={urlProblem}
      />
      <TextField
        label={t.description}
        note={t.optional}
        name="description"
        maxLength={1024}
        defaultValue={of?.description ?? ''}
      />
      <TypesField defaultValue={of?.types ?? null} problem={problems.types} />
      {of !== undefined && <EndpointFilter endpoint={of} />}
      {!isForChat && (
        <>
          <AuthField of={of} />
          <HeadersField of={of} />
        </>
      )}
      <Checkbox
        label={t.logAnswers}
        help={words.logAnswersHelp}
        name="logAnswers"
        defaultChecked={of?.logAnswers ?? false}
      />
      {(problems.url ?? problems.types) === undefined && <Problem error={attempt.error} />}
    </>
  )
}

function inputIn(given: FormData): EndpointInput {
  const { text } = formValues(given)
  return {
    url: text('url'),
    description: text('description') || null,
    types: typesIn(given),
    logAnswers: given.has('logAnswers'),
    // the form of a chat has no fields for them
    ...(given.has('auth') && credentialsIn(given)),
  }
}

/** Under a link that hides some types, the server would accept an empty list. @throws INVALID_INPUT */
function withTypes<Input extends Partial<EndpointInput>>(input: Input): Input {
  if (input.types?.length === 0) throw invalidInput('types', 'must not be empty')
  return input
}
