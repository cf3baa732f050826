import { typeMatcher } from '../../events/streams/type-filter.ts'
import type { Chooser, LocalJob } from '../../work/jobs/local-job.ts'
import type { Declared, DeclaredJob } from '../lifecycle/declared.ts'
import { readEvent, withInput } from './job-handler.ts'
import type { Variables } from './job-types.ts'

/**
 * Gives a job's `runOptions` and `cancelKey` their events as a handler would get them.
 *
 * @param mayFail false: a newer deployment may accept an event that this code refuses
 */
export function choosersOf(
  { runOptions, cancelKey, input, declaration, warnings }: DeclaredJob,
  declared: Declared,
  env: Variables,
  mayFail: () => Promise<boolean>,
): Pick<LocalJob, 'runOptions' | 'cancelKey' | 'cancelTypes' | 'onKeyless'> {
  async function refuse({ refused }: { refused: string }): Promise<{ refused: string }> {
    if (await mayFail()) return { refused }
    throw new Error(refused)
  }
  const chooser =
    (choose: (trigger: never) => unknown, schema: DeclaredJob['input']): Chooser =>
    async (offered) => {
      const event = await readEvent(declared, offered)
      if ('refused' in event) return refuse(event)
      const arrived = await withInput(schema, event.data, event, null)
      if ('refused' in arrived) return refuse(arrived)
      return () => choose({ data: arrived.data, event, tenant: event.tenant, env } as never)
    }
  return {
    runOptions: runOptions && chooser(runOptions, input),
    cancelKey: cancelKey && chooser(cancelKey, undefined),
    cancelTypes: cancelKey ? matchedByPatterns(declaration, declared) : [],
    onKeyless: warnings?.onKeyless,
  }
}

function matchedByPatterns({ cancelOn = [] }: DeclaredJob['declaration'], { streams }: Declared): string[] {
  const matched = cancelOn.flatMap(({ stream, types = [] }) =>
    [...(streams.get(stream)?.events?.keys() ?? [])]
      .filter(typeMatcher(types))
      .filter((type) => !types.includes(type)),
  )
  return matched.toSorted()
}
