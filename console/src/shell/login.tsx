import '@mantine/core/styles/PasswordInput.layer.css'
import { Button, PasswordInput } from '@mantine/core'
import { isMillraceError } from 'millrace/errors'
import { useEffect } from 'react'
import { client, hasCode, queries } from '../api.ts'
import { isInApp, logoUrl } from '../base.ts'
import { problemText } from '../parts/states.tsx'
import css from './login.module.css'
import { useAction } from '../parts/use-action.ts'

/** Exchanges an API key for a session. The page that was asked for comes next. */
export function Login({ staleLink, refusal }: { staleLink: boolean; refusal: unknown }) {
  const hasAppLogin = isMillraceError(refusal) && refusal.details.appLogin === true
  useEffect(() => {
    document.title = 'Log in · Millrace'
    // what somebody else has seen here is not for everyone
    queries.removeQueries({ predicate: ({ queryKey }) => queryKey[0] !== 'session' })
  }, [])
  const { mutate, isPending, error } = useAction({
    mutationFn: (key: string) => client.session.begin({ key }),
    onSuccess: (grant) => queries.setQueryData(['session'], grant),
    meta: { ownErrors: true },
  })
  const problem =
    error === null ? null : hasCode(error, 'UNAUTHORIZED') ? 'This key isn’t valid here.' : problemText(error)
  return (
    <main className={css.login}>
      <h1 className={css.brand}>
        <img src={logoUrl} alt="" />
        Millrace
      </h1>
      <form
        className={css.card}
        onSubmit={(event) => {
          event.preventDefault()
          mutate(String(new FormData(event.currentTarget).get('key')).trim())
        }}
      >
        {staleLink && <p role="alert">This login link has expired. Log in with your API key.</p>}
        {hasAppLogin && (
          <p>Log in to your app with an account that has access, then reload this page. Or use a key.</p>
        )}
        <PasswordInput
          name="key"
          label="API key"
          autoComplete="current-password"
          required
          autoFocus
          error={problem}
        />
        <Button type="submit" size="sm" loading={isPending}>
          Log in
        </Button>
        <p className={css.hint}>
          Use the root key (<code>MILLRACE_ROOT_KEY</code>), or a key that someone created for you.
          {!isInApp && (
            <>
              {' '}
              <code>npx millrace dev</code> prints both the key and a link that logs you in.
            </>
          )}
        </p>
      </form>
    </main>
  )
}
