import type { LinkProps } from '@tanstack/react-router'

/** The address of a run's page, for a `Link`. */
export function linkToRun({ job, id }: { job: string; id: number }): Pick<LinkProps, 'to' | 'params'> {
  return { to: '/jobs/$job/runs/$id', params: { job, id: String(id) } }
}
