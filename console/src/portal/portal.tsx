import { QueryClientProvider } from '@tanstack/react-query'
import { lazy, Suspense, useEffect, useLayoutEffect, useMemo, useState, type ReactNode } from 'react'
import { usePauseWhenIdle } from '../parts/pause-when-idle.ts'
import { AccessContext, isExpired, queries, useAccess, type Access, type Settings } from './api.ts'
import { settingsOfExpired, useLink, type Link } from './link.ts'
import { EndpointsPage } from './pages/endpoints.tsx'
import { ExpiredNotice, WayBack } from './parts/expired.tsx'
import { Page } from './parts/page.tsx'
import { Loading } from './parts/states.tsx'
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
export function Portal(): ReactNode {
  return (
    <QueryClientProvider client={queries}>
      <Entrance />
    </QueryClientProvider>
  )
}

/** Nothing of a link is shown before the server has confirmed it. */
function Entrance(): ReactNode {
  const { data, error } = useLink()
  if (data !== undefined) return <Opened link={data} hasExpired={isExpired(error)} />
  return error === null ? <Loading /> : <Stopped error={error} />
}

function Opened({ link, hasExpired }: { link: Link; hasExpired: boolean }): ReactNode {
  const access = useMemo((): Access => {
    const { readOnly = false, formats = [], returnUrl = null } = link.settings
    return { client: link.client, stream: link.stream, readOnly, formats, hasExpired, returnUrl }
  }, [link, hasExpired])
  return (
    <AccessContext value={access}>
      <Look texts={link.texts} theme={link.settings.theme}>
        <Frame settings={link.settings} />
      </Look>
    </AccessContext>
  )
}

function Look(props: { texts: Texts; theme: Settings['theme']; children: ReactNode }): ReactNode {
  const { texts, theme, children } = props
  useLayoutEffect(() => applyTheme(theme), [theme])
  useEffect(() => {
    document.documentElement.lang = texts.language
  }, [texts])
  return <TextsContext value={texts}>{children}</TextsContext>
}

/** There is no way in: the link had expired before the page was loaded, or nobody answers. */
function Stopped({ error }: { error: Error }): ReactNode {
  const { theme, language, returnUrl } = settingsOfExpired(error) ?? {}
  const [texts, setTexts] = useState(en)
  useEffect(() => void loadTexts(language).then(setTexts), [language])
  const [title, help] = isExpired(error)
    ? [texts.expired, texts.expiredHelp]
    : [texts.noAnswer, texts.noAnswerHelp]
  return (
    <Look texts={texts} theme={theme}>
      <Page title={title}>
        <p>{returnUrl ? <WayBack url={returnUrl} /> : help}</p>
      </Page>
    </Look>
  )
}

function Frame({ settings }: { settings: Settings }) {
  const t = useTexts()
  const [place, ...rest] = useRoute()
  const logo = settings.theme?.logo
  const isTypes = place === 'types'
  const { hasExpired } = useAccess()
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
      <ExpiredNotice className={css.expired} />
      <Suspense key={[place, ...rest].join('/')} fallback={<Loading />}>
        <View place={place} rest={rest} />
      </Suspense>
      {!hasExpired && <Paused />}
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
