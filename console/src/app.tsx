import { MantineProvider } from '@mantine/core'
import { QueryClientProvider, useQuery } from '@tanstack/react-query'
import { RouterProvider } from '@tanstack/react-router'
import { isMillraceError } from 'millrace/errors'
import { lazy, Suspense } from 'react'
import { client, hasCode, queries } from './api.ts'
import { useIsDown } from './parts/connection.ts'
import { fromServer } from './parts/from-server.ts'
import { Loading, NotResponding, Problem } from './parts/states.tsx'
import { Toasts } from './parts/toasts.tsx'
import { router } from './routes.tsx'
import { GrantContext } from './shell/grant.ts'
import { theme } from './theme.ts'

const Login = lazy(async () => ({
  default: (await fromServer(() => import('./shell/login.tsx'))).Login,
}))

/** The whole console. */
export function App({ staleLink }: { staleLink: boolean }) {
  return (
    <MantineProvider
      theme={theme}
      defaultColorScheme="auto"
      withCssVariables={false}
      withGlobalClasses={false}
    >
      <QueryClientProvider client={queries}>
        <Toasts />
        <Suspense>
          <Entrance staleLink={staleLink} />
        </Suspense>
      </QueryClientProvider>
    </MantineProvider>
  )
}

/** The pages for whoever has a session, the login for everybody else: the address stays. */
function Entrance({ staleLink }: { staleLink: boolean }) {
  const { data, error, refetch } = useQuery({
    queryKey: ['session'],
    queryFn: ({ signal }) => client.session.get({ signal }),
    refetchInterval: ({ state }) => isMillraceError(state.error) && state.error.retryable && 5_000,
    staleTime: Infinity,
  })
  const isDown = useIsDown()
  if (data !== undefined) {
    return (
      <GrantContext value={data}>
        <RouterProvider router={router} />
      </GrantContext>
    )
  }
  if (error === null) return isDown ? <NotResponding /> : <Loading />
  if (hasCode(error, 'UNAUTHORIZED')) return <Login staleLink={staleLink} refusal={error} />
  return <Problem error={error} retry={() => void refetch()} />
}
