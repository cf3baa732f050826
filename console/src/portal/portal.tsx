import { QueryClientProvider, useQuery } from '@tanstack/react-query'
import { isMillraceError, MillraceError } from 'millrace/errors'
import { lazy, Suspense, useEffect, useMemo, useState } from 'react'
import { usePauseWhenIdle } from '../parts/pause-when-idle.ts'
import { AccessContext, isExpired, openClient, queries, type Access, type Settings } from './api.ts'
import { EndpointsPage } from './pages/endpoints.tsx'
import { Empty, Loading } from './parts/states.tsx'
import css from './portal.module.css'
import { useRoute } from './route.ts'
import { en, type Texts } from './texts/en.ts'
import { loadTexts, TextsContext, useTexts } from './texts/texts.ts'
import { applyTheme } from './theme.ts'

// a visit begins with the list of endpoints
const EndpointPage = lazy(async () => ({ default: (await import('./pages/endpoint.tsx')).EndpointPage }))
const EventTypesPage = lazy(async () => ({
  default: (await import('./pages/event-types.tsx')).EventTypesPage,
}))
const AddEndpoint = lazy(async () => ({ default: (await import('./pages/add-endpoint.tsx')).AddEndpoint }))
const EndpointSettings = lazy(async () => ({
  default: (await import('./pages/endpoint-settings.tsx')).EndpointSettings,
}))

/** A customer's own webhooks, opened by the token of a link. */
export function Portal({ token }: { token: string | undefined }) {
  return (
    <QueryClientProvider client={queries}>
      {!token ? <Stopped isExpired /> : <Entrance token={token} />}
    </QueryClientProvider>
  )
}

/** Asks what the link opens, and how it is to look. Nothing of it is shown before the server has confirmed it. */
function Entrance({ token }: { token: string }) {
  const client = useMemo(() => openClient(token), [token])
  const { data, error } = useQuery({
    queryKey: ['session'],
    async queryFn({ signal }) {
      const { stream, portal = {}, appLogin } = await client.session.get({ signal })
      // an admin's own login would show all customers
      if (appLogin) throw new MillraceError('UNAUTHORIZED', 'the link is not valid')
      applyTheme(portal.theme)
      const languages = portal.language ? [portal.language] : navigator.languages
      const access: Access = {
        client,
        stream: stream ?? '',
        readOnly: portal.readOnly === true,
        formats: portal.formats ?? [],
      }
      return { access, settings: portal, texts: await loadTexts(languages) }
    },
    refetchInterval: ({ state }) => isMillraceError(state.error) && state.error.retryable && 5_000,
    staleTime: Infinity,
  })
  if (data === undefined) return error === null ? <Loading /> : <Stopped isExpired={isExpired(error)} />
  return (
    <AccessContext value={data.access}>
      <InLanguage texts={data.texts}>
        <Frame settings={data.settings} />
      </InLanguage>
    </AccessContext>
  )
}

function InLanguage({ texts, children }: { texts: Texts; children: React.ReactNode }) {
  useEffect(() => {
    document.documentElement.lang = texts.language
  }, [texts])
  return <TextsContext value={texts}>{children}</TextsContext>
}

/** There is no way in: the link has expired, or nobody answers. */
function Stopped({ isExpired }: { isExpired: boolean }) {
  const [texts, setTexts] = useState(en)
  useEffect(() => {
    applyTheme()
    void loadTexts(navigator.languages).then(setTexts)
  }, [])
  return (
    <InLanguage texts={texts}>
      <main>
        {isExpired ? (
          <Empty title={texts.expired}>{texts.expiredHelp}</Empty>
        ) : (
          <Empty title={texts.noAnswer}>{texts.noAnswerHelp}</Empty>
        )}
      </main>
    </InLanguage>
  )
}

function Frame({ settings }: { settings: Settings }) {
  const t = useTexts()
  const [place, ...rest] = useRoute()
  const logo = settings.theme?.logo
  const isTypes = place === 'types'
  return (
    <>
      <div className={css.top}>
        {logo && <Logo src={logo} />}
        <nav aria-label={t.webhooks}>
          <a href="#/" aria-current={isTypes ? undefined : 'page'}>
            {t.endpoints}
          </a>
          <a href="#/types" aria-current={isTypes ? 'page' : undefined}>
            {t.eventTypes}
          </a>
        </nav>
      </div>
      <Suspense key={[place, ...rest].join('/')} fallback={<Loading />}>
        <View place={place} rest={rest} />
      </Suspense>
      <Paused />
    </>
  )
}

function Paused() {
  const t = useTexts()
  if (!usePauseWhenIdle()) return null
  return (
    <p role="status" className={css.paused}>
      {t.idle}
    </p>
  )
}

/** Takes no room until it has loaded, so that the menu stays in place if it never loads. */
function Logo({ src }: { src: string }) {
  const [isLoaded, setLoaded] = useState(false)
  return <img src={src} alt="" hidden={!isLoaded} onLoad={() => setLoaded(true)} />
}

function View({ place, rest: [id = '', part] }: { place: string | undefined; rest: string[] }) {
  if (place === 'types') return <EventTypesPage />
  if (place === 'add') return <AddEndpoint />
  if (place === 'endpoints')
    return part === 'settings' ? <EndpointSettings id={id} /> : <EndpointPage id={id} />
  return <EndpointsPage />
}
