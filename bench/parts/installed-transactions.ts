// P94: what `send` and `publish` of the installed package cost a business transaction. No worker runs.
//
// Each contestant has its own process and database, and a pool of 16 connections. Round trips are the statements on
// those connections, beyond BEGIN, the first INSERT and COMMIT. Each first makes 20,000 transactions that aren't timed, or
// 500 if the database is far.
import type { Client } from '../apps/business.ts'
import type { Write } from '../apps/serve.ts'
import type { Case, Part } from '../harness/case.ts'
import { builds } from '../harness/entrants.ts'
import type { Lab } from '../harness/lab.ts'
import type { RunOptions } from '../harness/options.ts'
import { cpuUnits, measureLoad, siteCase, warmUpCount } from '../harness/site-case.ts'
import type { Place } from '../harness/site.ts'

function writeCase(
  lab: Lab,
  options: RunOptions,
  place: Place,
  kind: 'send' | 'publish',
  client: Client,
): Case {
  const own = builds(options)
  const bare = { ...own[0]!, name: 'bare', settings: 'a second INSERT, into a table with one index' }
  const about = {
    id: `tx-${kind}${client === 'pg' ? '' : '-drizzle'}`,
    title: `a business transaction of ${client} with \`${kind}\``,
    units: { rate: 'transactions/s', ...cpuUnits, trips: 'round trips added' },
  }
  return siteCase(lab, place, about, [...own, bare], async (site, entrant) => {
    const write: Write = { kind: entrant === bare ? 'insert' : kind, client }
    const program = await site.run(write.kind === 'publish' ? { webhookUrl: lab.receiver.url } : {})
    await program.ask('load', { ...write, count: warmUpCount(place, options) })
    const seconds = place === 'near' && !options.quick ? 0.6 : 1.5
    return () => measureLoad(site, program, { ...write, seconds })
  })
}

export const installedTransactions: Part = {
  open: async (lab, options) => ({
    cases: (['send', 'publish'] as const).flatMap((kind) => [
      writeCase(lab, options, 'near', kind, 'pg'),
      writeCase(lab, options, 'near', kind, 'Drizzle'),
      writeCase(lab, options, 'far', kind, 'pg'),
    ]),
    close: async () => {},
  }),
}
