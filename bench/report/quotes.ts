// Every passage of the README and the manual that quotes the bench. The table of costs is in cost-table.ts.
import type { PartResult } from '../harness/results.ts'
import { spread } from '../harness/stats.ts'
import type { Quote } from './copy-figures.ts'

/** The medians of a case's metric, for these contestants, or else for Millrace. */
type Medians = (inCase: string, metric: string, ...contestants: string[]) => number[]

const inMs = (microseconds: number[]): number[] => microseconds.map((value) => value / 1000)
const rounded = (figures: number[]): number[] => figures.map((value) => Number(value.toPrecision(2)))
const withPgBoss = ['Millrace', 'pg-boss']

function readme(of: Medians): Quote[] {
  return [
    ['An event takes about **# ms**', ...rounded(of('webhooks-lone', 'p50'))],
    ['delivers about **# webhooks a second**', ...rounded(of('internet', 'rate'))],
  ]
}

function webhooks(of: Medians): Quote[] {
  const all = [...withPgBoss, 'pg-boss, notify', 'graphile-worker']
  const cpu = (load: string, names = all): number[] => inMs(of(`webhooks-${load}`, 'cpu', ...names))
  const delay = (load: string): number[] => of(`webhooks-${load}`, 'p50', ...all)
  return [
    ['to a local endpoint | # ms', ...of('webhooks-lone', 'p50')],
    ['from a forwarder | # a second, in # MB', ...of('internet', 'rate'), ...of('internet', 'rss')],
    ['one local endpoint | # a second', ...of('deliver-1', 'rate')],
    ['10,000 local endpoints | # a second', ...of('customers', 'rate')],
    ['16 busy publishers | # ms | # ms', ...cpu('busy', withPgBoss)],
    ['`Idempotency-Key` | # ms | # ms', ...cpu('keyed', withPgBoss)],
    ['CPU time at 300 events a second | # ms | # ms | # ms | # ms', ...cpu('300')],
    ['CPU time at 20 events a second | # ms | # ms | # ms | # ms', ...cpu('20')],
    ['delay at 300 events a second | # ms | # ms | # ms | # ms', ...delay('300')],
    ['delay at 20 events a second | # ms | # ms | # ms | # ms', ...delay('20')],
    ['whose earlier events are waiting | # s', ...of('delays-down-20min', 'next')],
    ['an event with another key | # s', ...of('delays-hang', 'other')],
    ['the slowest event | # s', ...of('delays-killed', 'worst')],
  ]
}

function growth(of: Medians): Quote[] {
  const rows = {
    'a poll that finds nothing': 'idle-poll',
    'a single event, found by polling': 'polled-event',
    'each retry after an outage': 'due-retries',
    'an event for all customers': 'to-all',
    'a restart of the forwarder': 'restart',
    'a request for `/metrics`': 'metrics',
    '`millrace doctor`': 'doctor',
    'the first start of a forwarder': 'first-start',
  }
  const [trickle] = of('receipts-trickle', 'bytes')
  return [
    ...Object.entries(rows).map(([words, id]): Quote => [
      `${words} | # | # |`,
      ...[500, 50_000].flatMap((size) => of(`${id}-${size}`, 'buffers')),
    ]),
    ['idle customers needs # MB', ...of('customers-idle', 'rss')],
    [
      '# buffers with 10 streams, and # with',
      ...[10, 1000].flatMap((streams) => of(`idle-streams-${streams}`, 'buffers')),
    ],
    [
      'Postgres spends # ms of CPU time on an event at 300 events a second, and # ms',
      ...inMs([...of('webhooks-300', 'postgres'), ...of('webhooks-busy', 'postgres')]),
    ],
    ['carried # events a second', ...of('event', 'rate')],
    [
      'about # bytes at a trickle, and # in a burst. So a million deliveries a day can take # GB',
      ...rounded([trickle!, ...of('receipts-tens', 'bytes'), (30 * trickle!) / 1000]),
    ],
  ]
}

function transactions(of: Medians): Quote[] {
  const rates = (inCase: string): number[] => of(inCase, 'rate', 'Millrace', 'bare')
  return [
    ['| `publish` | # | # |', ...rates('tx-publish')],
    ['| `send` | # | # |', ...rates('tx-send')],
    ['| `publish`, with the database 20 ms away | # | # |', ...rates('tx-publish-far')],
    [
      'takes # single-row writes a second, against # with a plain outbox trigger, and # without',
      ...of('watched-rows', 'rate', 'Millrace', 'outbox trigger', 'no trigger'),
    ],
  ]
}

function jobs(of: Medians): Quote[] {
  const all = [...withPgBoss, 'graphile-worker', 'bullmq']
  const rates = (inCase: string, ...others: string[]): number[] => [
    ...of(inCase, 'rate', ...withPgBoss),
    Math.max(...of(inCase, 'rate', 'graphile-worker', 'graphile-worker, batching')),
    ...others.flatMap((name) => of(inCase, 'rate', name)),
  ]
  return [
    ['one by one and finished | # | # | # | # |', ...rates('jobs', 'bullmq')],
    ['with an `INSERT` | # | # | # |', ...rates('jobs-tx')],
    ['one by one, with the database 20 ms away | # | # | # | # |', ...rates('jobs-far', 'bullmq')],
    ['in transactions, 20 ms away | # | # | # |', ...rates('jobs-tx-far')],
    [
      'to start | # ms | # ms with `useListenNotify` | # ms | # ms',
      ...of('start', 'p50', ...all.with(1, 'pg-boss, notify')),
    ],
    ['has run | # MB | # MB | # MB | # MB', ...of('first-job', 'rss', ...all)],
    ['until then | # ms | # ms | # ms | # ms', ...of('first-job', 'cpu', ...all)],
    ['installed size | # MB | # MB | # MB | # MB', ...of('size', 'disk', ...all)],
    ['100,000 inputs needs # MB', ...of('small-container', 'rss')],
    ['(../jobs/steps.md) takes # ms', ...of('steps-far', 'time')],
    ['takes # ms with OpenWorkflow 0.10, and # ms', ...of('steps-far', 'time', 'OpenWorkflow', 'DBOS')],
  ]
}

/** The passages of each page, by its path. */
export function quotesOf(results: readonly PartResult[]): Record<string, Quote[]> {
  const cases = results.flatMap((result) => result.cases)
  const of: Medians = (inCase, metric, ...contestants) =>
    (contestants.length > 0 ? contestants : ['Millrace']).map((name) => {
      const found = cases.find(({ id }) => id === inCase)?.contestants.find((one) => one.name === name)
      if (found?.samples[0]?.[metric] === undefined)
        throw new Error(`The results of ${inCase} have no ${metric} for ${name}.`)
      return spread(found.samples.map((sample) => sample[metric]!)).median
    })
  return {
    'README.md': readme(of),
    'docs/choosing/performance.md': [webhooks, growth, transactions, jobs].flatMap((topic) => topic(of)),
  }
}

/** Writes the version and the machine into the first paragraph of docs/choosing/performance.md. */
export function withOrigin(page: string, { version, machine }: PartResult): string {
  const line = /^All figures on this page are for .*$/m
  if (!line.test(page)) throw new Error("The page doesn't name its version. Update bench/report/quotes.ts.")
  const [node, postgres] = [machine.node.slice(1), machine.postgres].map((text) => Number.parseInt(text))
  return page.replace(
    line,
    `All figures on this page are for Millrace ${version}, and come from one machine. On it, Node ${node}, Postgres ${postgres} and the endpoints share ${machine.cores} cores (${machine.cpu}).`,
  )
}
