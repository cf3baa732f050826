import { Button, Group } from '@mantine/core'
import { Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import { client } from '../../api.ts'
import { Action } from '../../parts/action.tsx'
import { Snippet } from '../../parts/copy.tsx'
import { Panel } from '../../parts/page.tsx'
import { sentence } from '../../parts/states.tsx'
import { Status } from '../../parts/status.tsx'
import table from '../../parts/table.module.css'
import { unlessMissing } from '../../parts/unless-missing.ts'
import { When } from '../../parts/when.tsx'
import { providerLabels, type Source } from './providers.ts'
import css from './sources.module.css'

interface Props {
  source: Source
  /** Undefined: the key may not change sources. */
  edit?: (() => void) | undefined
}

/** A source with its address, its last events and its rejections. */
export function SourcePanel({ source, edit }: Props): ReactNode {
  const { name, provider, stream, tenant, url } = source
  return (
    <Panel title={name} actions={<Actions source={source} edit={edit} />}>
      <div className={css.body}>
        <div className={css.address}>
          <p>
            {providerLabels[provider]} events go to the stream{' '}
            <Link to="/streams/$stream" params={{ stream }} search={{ tenant: tenant ?? undefined }}>
              {stream}
            </Link>
            {tenant !== null && `, for the tenant ${tenant}`}.
            {url === null && ' Your app receives them below its base path, which is /millrace by default.'}
          </p>
          <Snippet text={url ?? `/in/${name}`} label={`the address of ${name}`} />
        </div>
        <LastEvents source={source} />
        <Rejections source={source} />
      </div>
    </Panel>
  )
}

function Actions({ source: { name, declared }, edit }: Props): ReactNode {
  if (declared) return <span className={table.quiet}>Declared in code</span>
  return (
    <Group gap={6} wrap="nowrap">
      {edit && (
        <Button variant="default" size="compact-xs" onClick={edit}>
          Change
        </Button>
      )}
      <Action
        size="compact-xs"
        run={() => unlessMissing(client.sources.delete(name))}
        done="Deleted."
        ask={{
          title: `Delete ${name}?`,
          body: 'Its address will answer 404. Its events stay.',
          confirm: 'Delete',
          danger: true,
        }}
      >
        Delete
      </Action>
    </Group>
  )
}

function LastEvents({ source: { lastEvents, stream } }: Props): ReactNode {
  return (
    <div>
      <h3>Last events</h3>
      {lastEvents.length === 0 && (
        <p>
          None lately. Give the provider the address. In development, try <code>millrace sources sample</code>
          .
        </p>
      )}
      <ul>
        {lastEvents.map(({ offset, type, publishedAt }) => (
          <li key={offset}>
            <Link to="/streams/$stream" params={{ stream }} search={{ event: String(offset) }}>
              {type}
            </Link>
            <When at={publishedAt} />
          </li>
        ))}
      </ul>
    </div>
  )
}

const checkClock = "If it isn't a replay, check the server's clock."
const advice: Record<string, string> = {
  no_match: 'Check the secret, and that nothing changes the body on its way.',
  missing_header: 'Check the choice of provider, and that a secret is set there.',
  too_old: checkClock,
  too_new: checkClock,
  busy: "If the provider doesn't retry, send the event again from its dashboard.",
  too_large: "Fetch the event from the provider's API.",
}

function Rejections({ source: { rejections, declared } }: Props): ReactNode {
  return (
    <div>
      <h3>Recent rejections</h3>
      {rejections.length === 0 && <p>None in the last 7 days.</p>}
      <ul>
        {rejections.map(({ reason, detail, count, lastAt }) => (
          <li key={reason}>
            <div>
              <Status tone="warn">{count === 1 ? '1 request' : `${count.toLocaleString()} requests`}</Status>
              <div>
                {sentence(detail)} <span className={table.quiet}>{advice[reason]}</span>
              </div>
            </div>
            <When at={lastAt} />
          </li>
        ))}
      </ul>
      {declared && <p className={table.quiet}>The app's log can have newer ones.</p>}
    </div>
  )
}
