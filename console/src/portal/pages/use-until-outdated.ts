import { useEffect, useState } from 'react'
import type { Endpoint } from '../api.ts'
import type { NoticeProps } from '../parts/notice.tsx'

/** What became of an action on an endpoint. */
export interface ActionNotice extends NoticeProps {
  /** Only for a test: how it has ended. */
  test?: 'worked' | 'failed'
}

/** "It works" speaks of the present. Afterwards, the page still shows the last test, with its time. */
const worksMs = 60_000

/** The notice, unless it is about a test, and the endpoint has since contradicted that test. */
export function useUntilOutdated(
  notice: ActionNotice | undefined,
  endpoint: Endpoint,
): ActionNotice | undefined {
  const [told, setTold] = useState({ notice, before: endpoint })
  const [outdated, outdate] = useState<ActionNotice>()
  if (told.notice !== notice) setTold({ notice, before: endpoint })
  else if (notice?.test && notice !== outdated && contradicts(notice.test, told.before, endpoint))
    outdate(notice)
  useEffect(() => {
    if (notice?.test !== 'worked') return
    const timer = setTimeout(outdate, worksMs, notice)
    return () => clearTimeout(timer)
  }, [notice])
  return notice === outdated ? undefined : notice
}

function contradicts(test: 'worked' | 'failed', before: Endpoint, now: Endpoint): boolean {
  if (now.url !== before.url) return true
  const isNewTest = now.lastTest !== null && now.lastTest.at !== before.lastTest?.at
  if (isNewTest && now.lastTest?.delivered !== (test === 'worked')) return true
  if (test === 'failed') return before.failingSince !== null && now.failingSince === null
  if (now.state === 'disabled' && before.state !== 'disabled') return true
  return now.failingSince !== null && now.failingSince !== before.failingSince
}
