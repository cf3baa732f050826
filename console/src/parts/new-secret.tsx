import type { ReactNode } from 'react'
import { Snippet } from './copy.tsx'

/** What receivers verify signatures with, right after it was created: the secret, or for ed25519 its public key. */
export function NewSecret(props: {
  made: { secret: string; publicKey?: string }
  /** The settings show a webhook's public key, but not that of a queue. */
  isKeyKept?: boolean
  /** What else there is to say. */
  children?: ReactNode
}) {
  const { made, isKeyKept = false, children } = props
  const name = made.publicKey === undefined ? 'secret' : 'public key'
  const isKept = isKeyKept && made.publicKey !== undefined
  return (
    <>
      <p>
        {isKept
          ? 'The webhook’s settings also show this public key.'
          : `Copy the ${name} now: it is shown only once.`}{' '}
        Your receiver verifies signatures with it. {children}
      </p>
      <Snippet text={made.publicKey ?? made.secret} label={`the ${name}`} />
    </>
  )
}
