import { ActionIcon, useComputedColorScheme, useMantineColorScheme } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { Link, Outlet, useLocation, useNavigate } from '@tanstack/react-router'
import IconChevronRight from '@tabler/icons-react/icons/IconChevronRight'
import IconLogout from '@tabler/icons-react/icons/IconLogout'
import IconMenu2 from '@tabler/icons-react/icons/IconMenu2'
import IconMoon from '@tabler/icons-react/icons/IconMoon'
import IconSun from '@tabler/icons-react/icons/IconSun'
import { useContext, useState, type ReactNode } from 'react'
import { client, queries } from '../api.ts'
import { logoUrl } from '../base.ts'
import { usePauseWhenIdle } from '../parts/pause-when-idle.ts'
import { useIsDown } from '../parts/connection.ts'
import { Hidden } from '../parts/hidden.tsx'
import { Status, type Tone } from '../parts/status.tsx'
import { GrantContext, useMay, useSeesAll } from './grant.ts'
import { Identity } from './identity.tsx'
import { usePlaces, type Place } from './places.ts'
import { SearchBox } from './search-box.tsx'
import { sayProblem } from '../parts/toast.ts'
import css from './shell.module.css'
import { useUnused } from './use-unused.ts'
import { useAction } from '../parts/use-action.ts'

/** The frame around every page. */
export function Shell() {
  const [open, setOpen] = useState(false)
  const may = useMay()
  const seesAll = useSeesAll()
  const shown = usePlaces()
  return (
    <div className={css.shell}>
      <a className={css.skip} href="#content">
        Skip to the content
      </a>
      <nav className={css.side} data-open={open || undefined} aria-label="Main">
        <div className={css.top}>
          <Link to="/" className={css.brand}>
            <img src={logoUrl} alt="" />
            Millrace
          </Link>
          <ActionIcon
            className={css.menu}
            onClick={() => setOpen(!open)}
            aria-expanded={open}
            aria-label="Menu"
          >
            <IconMenu2 size={18} />
          </ActionIcon>
        </div>
        {seesAll && may('manage', 'read') && <SearchBox onSearch={() => setOpen(false)} />}
        <div className={css.nav}>
          <Sections shown={shown} onChoose={() => setOpen(false)} />
          {seesAll && shown.length > 0 && (
            <Hidden what="The search and some pages" needs={['manage', 'read']} className={css.hidden} />
          )}
        </div>
        <Identity />
        <div className={css.foot}>
          <Health />
          <span>
            <SchemeSwitch />
            <LogOut />
          </span>
        </div>
      </nav>
      <Outlet />
    </div>
  )
}

/** The menu's links. Sections with nothing in them share one entry. */
function Sections({ shown, onChoose }: { shown: Place[]; onChoose: () => void }): ReactNode {
  const current = useLocation({ select: ({ pathname }) => `/${pathname.split('/')[1]}` })
  const unused = useUnused(
    shown.map(({ to }) => to),
    current,
  )
  const links = (areUnused: boolean): ReactNode =>
    shown
      .filter(({ to }) => unused.includes(to) === areUnused)
      .map(({ to, label, Icon }) => (
        <Link key={to} to={to} activeOptions={{ exact: to === '/' }} onClick={onChoose}>
          <Icon size={17} stroke={1.75} aria-hidden />
          {label}
        </Link>
      ))
  return (
    <>
      {links(false)}
      {unused.length > 0 && (
        <details open={unused.includes(current)}>
          <summary>
            <IconChevronRight size={17} stroke={1.75} aria-hidden />
            More features
          </summary>
          {links(true)}
        </details>
      )}
    </>
  )
}

/** Whether the server can work, in two words. */
function Health() {
  const { data, isError } = useQuery({
    queryKey: ['health'],
    queryFn: ({ signal }) => client.health({ signal }),
    refetchInterval: 5_000,
  })
  const isDown = useIsDown()
  // only a process reports a mode. There, a console may stay on a screen that nobody touches.
  const isPaused = usePauseWhenIdle(data !== undefined && data.mode === undefined)
  if (isPaused) return <Status tone="off">Paused while idle</Status>
  if (isError || isDown) return <Status tone="bad">No connection</Status>
  if (data === undefined) return <span />
  const [tone, words]: [Tone, string] =
    data.delivery !== undefined
      ? ['warn', 'Not delivering']
      : data.database === 'asleep'
        ? ['off', 'Asleep']
        : data.ready
          ? ['good', 'Server is ready']
          : ['bad', data.migrations === 'pending' ? 'Needs migration' : 'Database unreachable']
  return <Status tone={tone}>{words}</Status>
}

function SchemeSwitch() {
  const { setColorScheme } = useMantineColorScheme()
  const dark = useComputedColorScheme('light') === 'dark'
  const label = dark ? 'Light mode' : 'Dark mode'
  return (
    <ActionIcon onClick={() => setColorScheme(dark ? 'light' : 'dark')} aria-label={label} title={label}>
      {dark ? <IconSun size={16} /> : <IconMoon size={16} />}
    </ActionIcon>
  )
}

function LogOut() {
  const { appLogin } = useContext(GrantContext)
  const navigate = useNavigate()
  const { mutate } = useAction({
    mutationFn: () => client.session.end(),
    async onSuccess() {
      await queries.resetQueries({ queryKey: ['session'] })
      // the next key may not see this page
      void navigate({ to: '/' })
    },
    onError: sayProblem,
  })
  // only the app can end its own login
  if (appLogin) return null
  return (
    <ActionIcon onClick={() => mutate()} aria-label="Log out" title="Log out">
      <IconLogout size={16} />
    </ActionIcon>
  )
}
