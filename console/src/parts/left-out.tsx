import type { ReactNode } from 'react'
import table from './table.module.css'

/** Says at the end of a panel that its list is only a part. */
export function LeftOut({ children }: { children: ReactNode }): ReactNode {
  return <p className={`${table.more} ${table.leftOut}`}>{children}</p>
}
