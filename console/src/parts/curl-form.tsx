import { useEffect, useRef, useState, type ChangeEvent, type ReactNode } from 'react'
import type { Client } from 'millrace/client'
import { copyText } from './copy-text.ts'
import { curlCommand, typedUrl } from './curl-command.ts'
import css from './curl-form.module.css'
import type { curlWords } from './curl-words.ts'
import { useAction } from './use-action.ts'

interface CurlFormProps {
  words: typeof curlWords
  sign: () => ReturnType<Client['webhooks']['sign']>
  /** Draws the field and the button, which look different in the console and the portal. */
  children: (form: {
    input: { value: string; onChange: (event: ChangeEvent<HTMLInputElement>) => void }
    addressProblem: string | null
    isPending: boolean
    error: Error | null
  }) => ReactNode
}

/** The next form begins with it. */
let lastAddress = 'http://localhost:3000/webhooks'

function remember(address: string): void {
  lastAddress = address
}

/** Closed at first. Its content only exists while it is open. */
export function CurlDetails({ title, children }: { title: string; children: ReactNode }): ReactNode {
  const [isOpen, setOpen] = useState(false)
  return (
    <details className={css.curl} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>{title}</summary>
      {isOpen && children}
    </details>
  )
}

/** Copies a command, with a new signature at each press. The address stays in the browser. */
export function CurlForm({ words, sign, children }: CurlFormProps): ReactNode {
  const [address, setAddress] = useState(lastAddress)
  const [isBad, setBad] = useState(false)
  const { mutate, reset, data, isPending, error, submittedAt } = useAction({
    async mutationFn(url: URL) {
      const request = await sign()
      return { command: curlCommand(url, request), omitted: request.omittedHeaders }
    },
  })
  const onChange = ({ target }: ChangeEvent<HTMLInputElement>): void => {
    setAddress(target.value)
    remember(target.value)
    reset()
  }
  const input = { value: address, onChange, spellCheck: false, autoCapitalize: 'none' }
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault()
        const url = typedUrl(address)
        setBad(url === null)
        if (url !== null) mutate(url)
      }}
    >
      {children({ input, addressProblem: isBad ? words.badAddress : null, isPending, error })}
      {data && <CopiedCommand key={submittedAt} words={words} {...data} />}
    </form>
  )
}

function CopiedCommand(props: { words: typeof curlWords; command: string; omitted: string[] }): ReactNode {
  const { words, command, omitted } = props
  const shown = useRef<HTMLPreElement>(null)
  const [isCopied, setCopied] = useState<boolean>()
  useEffect(() => void copyText(shown.current!).then(setCopied), [])
  return (
    <>
      <p role="status">
        {isCopied !== undefined && (
          <>
            <b>{isCopied ? words.copied : words.notCopied}</b> {words.run}
          </>
        )}
      </p>
      {omitted.length > 0 && (
        <p>
          {words.omitted} <code>{omitted.join(', ')}</code>
        </p>
      )}
      <pre ref={shown} tabIndex={0} role="group" aria-label="curl" translate="no">
        {command}
      </pre>
    </>
  )
}
