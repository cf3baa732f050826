import { QueryClientProvider } from '@tanstack/react-query'
import { lazy, Suspense, useEffect, useLayoutEffect, useMemo, useState, type ReactNode } from 'react'
import { useIsDown } from '../parts/connection.ts'
import { usePauseWhenIdle } from '../parts/pause-when-idle.ts'
import { AccessContext, isExpired, queries, useAccess, type Access, type Settings } from './api.ts'
import { settingsOfExpired, useLink, type Link } from './link.ts'
import { loadCode } from './load-code.ts'
import { EndpointsPage } from './pages/endpoints.tsx'
import buttons from './parts/button.module.css'
import { DownNotice, Heartbeat } from './parts/connection.tsx'
import { ExpiredNotice, WayBack } from './parts/expired.tsx'
import { Notice } from './parts/notice.tsx'
import { Page } from './parts/page.tsx'
import { Loading } from './parts/states.tsx'
import css from './portal.module.css'
import { useRoute } from './route.ts'
import { en, type Texts } from './texts/en.ts'
import { loadTexts, TextsContext, useTexts } from './texts/texts.ts'
import { applyTheme } from './theme.ts'
import { currentToken } from './token.ts'

// a visit begins with the list of endpoints
const EndpointPage = lazy(async () => ({
  default: (await loadCode(() => import('./pages/endpoint.tsx'))).EndpointPage,
}))
const EventTypesPage = lazy(async () => ({
  default: (await loadCode(() => import('./pages/event-types.tsx'))).EventTypesPage,
}))
const AddEndpoint = lazy(async () => ({
  default: (await loadCode(() => import('./pages/add-endpoint.tsx'))).AddEndpoint,
}))
const EndpointSettings = lazy(async () => ({
  default: (await loadCode(() => import('./pages/endpoint-settings.tsx'))).EndpointSettings,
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
  const isDown = useIsDown()
  if (data !== undefined) return <Opened link={data} hasExpired={isExpired(error)} />
  return error === null && !isDown ? <Loading /> : <Stopped error={error} />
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

/** There is no way in: the tab has no link, the link had expired before the page was loaded, or nobody answers. */
function Stopped({ error }: { error: Error | null }): ReactNode {
  const { theme, language, returnUrl } = settingsOfExpired(error) ?? {}
  const [texts, setTexts] = useState(en)
  useEffect(() => void loadCode(() => loadTexts(language)).then(setTexts), [language])
  const hasLink = Boolean(currentToken())
  // browsers only let a page close a tab in which nothing else was open
  const canClose = !hasLink && parent === window && history.length === 1
  const [title, help] = !hasLink
    ? [texts.noLink, texts.noLinkHelp]
    : isExpired(error)
      ? [texts.expired, texts.expiredHelp]
      : [texts.noAnswer, texts.noAnswerHelp]
  return (
    <Look texts={texts} theme={theme}>
      <Page title={title}>
        <p>{returnUrl ? <WayBack url={returnUrl} /> : help}</p>
        {canClose && (
          <p>
            <button type="button" className={buttons.button} onClick={() => close()}>
              {texts.closeTab}
            </button>
          </p>
        )}
      </Page>
    </Look>
  )
}

function Frame({ settings }: { settings: Settings }) {
  const t = useTexts()
  const [place, ...rest] = useRoute()
  const logo = settings.theme?.logo
  const isTypes = place === 'types'
  const { hasExpired, readOnly, returnUrl } = useAccess()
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
      <ExpiredNotice className={`${css.alert} ${css.expired}`} />
      {!hasExpired && <DownNotice className={css.alert} />}
      {readOnly && !hasExpired && (
        <div className={css.notice}>
          <Notice title={t.readOnly} action={returnUrl && <WayBack url={returnUrl} />} />
        </div>
      )}
      <Suspense
        key={[place, ...rest].join('/')}
        fallback={
          <>
            <Loading />
            <Heartbeat />
          </>
        }
      >
        <View place={place} rest={rest} />
        {(isTypes || place === 'add') && <Heartbeat />}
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
  const { readOnly } = useAccess()
  if (place === 'types') return <EventTypesPage />
  if (place === 'add' && !readOnly) return <AddEndpoint />
  if (place === 'endpoints')
    return part === 'settings' && !readOnly ? <EndpointSettings id={id} /> : <EndpointPage id={id} />
  return <EndpointsPage />
}
