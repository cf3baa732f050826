import { useEffect, useRef, type ReactNode } from 'react'
import { useAccess } from '../api.ts'
import { useTexts } from '../texts/texts.ts'
import { ButtonLink } from './button.tsx'
import { Notice } from './notice.tsx'

/** Says that the link has expired, if it has. */
export function ExpiredNotice({ className }: { className?: string | undefined }): ReactNode {
  const t = useTexts()
  const { hasExpired, returnUrl } = useAccess()
  const shown = useRef<HTMLDivElement>(null)
  useEffect(() => {
    // a tall frame doesn't scroll by itself, and its host must not move under somebody who works elsewhere
    if (hasExpired && document.hasFocus()) shown.current?.scrollIntoView({ block: 'nearest' })
  }, [hasExpired])
  if (!hasExpired) return null
  return (
    <div ref={shown} className={className}>
      <Notice tone="warn" isUrgent title={t.expired} action={returnUrl && <WayBack url={returnUrl} />}>
        <p>
          {t.expiredKept} {!returnUrl && t.expiredHelp}
        </p>
      </Notice>
    </div>
  )
}

/** Opens a new tab, because this page may show a secret for the only time. It names the host, which a tenant's key can choose. */
export function WayBack({ url }: { url: string }): ReactNode {
  const t = useTexts()
  return (
    <ButtonLink look="main" href={url} target="_blank" rel="noreferrer">
      {t.continueAt(new URL(url).host)}
    </ButtonLink>
  )
}
