import { useState, type ReactNode } from 'react'
import { locationIn } from '../../parts/format.ts'
import { Json } from '../../parts/json.tsx'
import { typesOf } from '../../parts/types-of.ts'
import { useAction } from '../../parts/use-action.ts'
import { isChat } from '../../parts/webhook-formats.ts'
import { useAccess, type Endpoint, type TestOutcome } from '../api.ts'
import { Button } from '../parts/button.tsx'
import { Dialog } from '../parts/dialog.tsx'
import { Select } from '../parts/fields.tsx'
import fields from '../parts/fields.module.css'
import { useTellProblem } from '../parts/problem.tsx'
import type { Texts } from '../texts/en.ts'
import { useEndpointTexts } from '../texts/endpoint-texts.ts'
import { useTexts } from '../texts/texts.ts'
import { useEventTypes } from './types-field.tsx'
import type { ActionNotice } from './use-until-outdated.ts'

/** Sends a test event. If the endpoint's types have examples, it asks which one. */
export function TestButton(props: { endpoint: Endpoint; tell: (notice: ActionNotice) => void }): ReactNode {
  const { endpoint, tell } = props
  const t = useTexts()
  const words = useEndpointTexts()
  const { client } = useAccess()
  const catalogue = useEventTypes()
  const types = typesOf(endpoint, catalogue.data).filter(({ example }) => example !== null)
  const [isAsking, setAsking] = useState(false)
  const [type, setType] = useState('')
  const chosen = types.find((one) => one.type === type)
  const test = useAction({ mutationFn: () => client.webhooks.test(endpoint.id, { type: chosen?.type }) })
  const tellProblem = useTellProblem(tell)
  const report = (outcome: TestOutcome): void => tell(noticeOf(t, endpoint, outcome))
  return (
    <>
      <Button
        isBusy={test.isPending || catalogue.isPending}
        onClick={() =>
          types.length > 0
            ? setAsking(true)
            : test.mutate(undefined, { onSuccess: report, onError: tellProblem })
        }
      >
        {t.sendTest}
      </Button>
      {isAsking && (
        <Dialog
          title={t.sendTest}
          confirm={t.sendNow}
          action={test}
          onDone={report}
          onClose={() => setAsking(false)}
        >
          <Select label={t.eventType} value={type} onChange={setType}>
            <option value="">{words.plainTest}</option>
            {types.map((one) => (
              <option key={one.type}>{one.type}</option>
            ))}
          </Select>
          {chosen !== undefined && (
            <>
              <p className={fields.help}>{words.exampleHelp}</p>
              <Json text={JSON.stringify(chosen.example)} />
            </>
          )}
        </Dialog>
      )}
    </>
  )
}

function noticeOf(t: Texts, endpoint: Endpoint, outcome: TestOutcome): ActionNotice {
  const { delivered, status, error, answer, formatError } = outcome
  if (formatError !== undefined) return { tone: 'warn', title: t.notPrepared }
  const words = isChat(endpoint) ? t.chat : t
  return {
    test: delivered ? 'worked' : 'failed',
    tone: delivered ? 'good' : 'bad',
    title: delivered ? words.testWorked : words.testFailed,
    children: (
      <>
        <p>{status === undefined ? (error ?? t.noResponse) : t.answered(status)}</p>
        {locationIn(error) && <p>{locationIn(error)}</p>}
        {!delivered && answer && <pre tabIndex={0}>{answer}</pre>}
      </>
    ),
  }
}
