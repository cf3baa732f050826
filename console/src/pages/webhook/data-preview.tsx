import { useQuery } from '@tanstack/react-query'
import { useEffect, useRef, useState, type ReactNode } from 'react'
import { client } from '../../api.ts'
import css from './webhook.module.css'

/** So much of the data fits on a line. */
const previewLength = 300

/** The start of a delivery's data. The list comes without data, so it is fetched once its row is in sight. */
export function DataPreview({ id, offset }: { id: string; offset: number }): ReactNode {
  const line = useRef<HTMLElement>(null)
  const [isInSight, setInSight] = useState(false)
  useEffect(() => {
    const observer = new IntersectionObserver((changes) => setInSight(changes.at(-1)!.isIntersecting))
    observer.observe(line.current!)
    return () => observer.disconnect()
  }, [])
  const { data } = useQuery({
    queryKey: ['webhook', id, 'preview', offset],
    async queryFn({ signal }) {
      const { dataText } = await client.webhooks.delivery(id, offset, { signal })
      // a copy, because a slice keeps the whole text in memory
      return structuredClone(dataText?.slice(0, previewLength) ?? '')
    },
    enabled: isInSight,
    // an event never changes
    staleTime: 'static',
    refetchInterval: false,
  })
  return (
    <code ref={line} className={css.preview}>
      {data}
    </code>
  )
}
