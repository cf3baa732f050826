import { Button, TextInput } from '@mantine/core'
import type { ReactNode } from 'react'
import { client, type Webhook } from '../../api.ts'
import { CurlDetails, CurlForm } from '../../parts/curl-form.tsx'
import { curlWords as words } from '../../parts/curl-words.ts'
import form from '../../parts/form.module.css'
import { problemText } from '../../parts/states.tsx'
import { isChat } from '../../parts/webhook-formats.ts'
import { useMay } from '../../shell/grant.ts'

/** A delivery as a command for a developer's own computer. Nobody writes a receiver for a chat. */
export function CopyAsCurl({ webhook, offset }: { webhook: Webhook; offset: number }): ReactNode {
  const may = useMay()
  if (!may('manage', 'read') || isChat(webhook)) return null
  return (
    <CurlDetails key={offset} title={words.title}>
      <CurlForm words={words} sign={() => client.webhooks.sign(webhook.id, { offset })}>
        {({ input, addressProblem, isPending, error }) => (
          <>
            <TextInput label={words.address} description={words.help} error={addressProblem} {...input} />
            <Button type="submit" variant="default" aria-busy={isPending}>
              {words.copy}
            </Button>
            {error && (
              <p className={form.problem} role="alert">
                {problemText(error)}
              </p>
            )}
          </>
        )}
      </CurlForm>
    </CurlDetails>
  )
}
