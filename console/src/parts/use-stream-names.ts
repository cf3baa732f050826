import { useQuery } from '@tanstack/react-query'
import { client } from '../api.ts'

/** Streams to choose from, without those of Millrace itself. */
export function useStreamNames(): string[] {
  const { data = [] } = useQuery({
    queryKey: ['streams', 'choices'],
    queryFn: async ({ signal }) => (await client.streams({ signal })).streams.map(({ name }) => name),
  })
  return data.filter((name) => !name.startsWith('millrace.'))
}
