import { useContext, type ReactNode } from 'react'
import type { Scope } from '../api.ts'
import { GrantContext } from '../shell/grant.ts'

/** Says what a page leaves out for lack of a scope, so that nobody concludes that there is nothing. `what` is a plural. */
export function Hidden({
  what,
  needs,
  className,
}: {
  what: string
  needs: Scope[]
  className?: string
}): ReactNode {
  const { appLogin, scopes } = useContext(GrantContext)
  const lacking = needs.filter((scope) => !scopes.includes(scope)).map((scope) => `“${scope}”`)
  if (lacking.length === 0) return null
  return (
    <p className={className}>
      {what} are hidden, because your {appLogin ? 'login' : 'key'} lacks the{' '}
      {lacking.length === 1 ? 'scope' : 'scopes'} {lacking.join(' and ')}.
    </p>
  )
}
