import { useEffect, useId, useRef, useState } from 'react'
import { hasOwnFormat } from '../../parts/webhook-formats.ts'
import type { Endpoint } from '../api.ts'
import { Choices } from '../parts/fields.tsx'
import { Snippet } from '../parts/snippet.tsx'
import { useEndpointTexts } from '../texts/endpoint-texts.ts'
import { useTexts } from '../texts/texts.ts'
import css from './secret-panel.module.css'
import { forgetSecret } from './uncopied-secrets.ts'
import { publicKeyCode, secretCode } from './verify-code.ts'

/**
 * What a server needs to check signatures. A secret is only known while it is new. For a format of the app there is no
 * code: only the app knows its body, and what it does with the secret.
 */
export function SecretPanel(props: {
  endpoint: Pick<Endpoint, 'id' | 'format' | 'signature' | 'publicKey'>
  secret: string | undefined
  /** It gets the focus, so that nobody misses it. */
  isNew: boolean
}) {
  const { endpoint, secret, isNew } = props
  const { id, signature, publicKey } = endpoint
  const t = useTexts()
  const words = useEndpointTexts()
  const hasCode = !hasOwnFormat(endpoint)
  if (signature === 'v1') {
    return (
      <>
        {secret !== undefined && (
          <Value
            title={t.secret}
            help={words.secretHelp}
            text={secret}
            isNew={isNew}
            onCopy={() => forgetSecret(id)}
          />
        )}
        {hasCode && <VerifyCode code={secretCode} />}
      </>
    )
  }
  return (
    <>
      {publicKey !== undefined && (
        <Value title={t.publicKey} help={words.publicKeyHelp} text={publicKey} isNew={isNew} />
      )}
      {signature === 'v2a' && <Value title={words.endpointId} text={id} />}
      {hasCode && <VerifyCode code={publicKeyCode(id, signature)} />}
    </>
  )
}

function Value(props: { title: string; help?: string; text: string; isNew?: boolean; onCopy?: () => void }) {
  const { title, help, text, isNew = false, onCopy } = props
  const heading = useRef<HTMLHeadingElement>(null)
  const helpId = useId()
  useEffect(() => {
    if (isNew) heading.current?.focus()
  }, [isNew])
  return (
    <section className={css.part}>
      <h2 ref={heading} tabIndex={-1} aria-describedby={help && helpId}>
        {title}
      </h2>
      {help !== undefined && <p id={helpId}>{help}</p>}
      <Snippet text={text} label={title} onCopy={onCopy} />
    </section>
  )
}

/** How a server makes sure that a request is genuine, by language. */
function VerifyCode({ code }: { code: Record<string, string> }) {
  const words = useEndpointTexts()
  const [language, setLanguage] = useState('JavaScript')
  const languages = Object.keys(code).map((one) => [one, one] as const)
  return (
    <section className={css.part}>
      <h2>{words.verify}</h2>
      {languages.length > 1 && (
        <Choices label={words.verify} value={language} onChange={setLanguage} of={languages} />
      )}
      <Snippet key={language} text={code[language] ?? ''} label={language} isCode />
    </section>
  )
}
