import { resolve } from 'node:path'
import { parseArgs } from 'node:util'

/** How a run was asked for. */
export interface RunOptions {
  /** Names of parts; empty: all. */
  parts: string[]
  rounds: number
  /** A smoke test: one round of the smallest sizes, and nothing is kept. */
  quick: boolean
  /** Whether results and tables are written. */
  keep: boolean
  /** Ids of cases; empty: all. */
  cases: string[]
  /** Names of contestants; empty: all. */
  who: string[]
  /** Whether this checkout is built first. */
  build: boolean
  /** A built checkout of the last release, which is measured too. */
  before?: string
  /** Instead of a part's own numbers of customers. */
  customers?: number
  /** Whether to print the costliest statements of each case. */
  statements: boolean
}

/** The contestant of `--before`. */
export const lastRelease = 'the last release'

/** An empty choice means all. */
export function isAmong(chosen: readonly string[], name: string): boolean {
  return chosen.length === 0 || chosen.includes(name)
}

/** Fewer are not kept: a median needs company. */
const leastRounds = 5

/** Reads the command line. Exits with a line on what is wrong. */
export function readOptions(args: string[], known: readonly string[]): RunOptions {
  const { values, positionals: names } = parse(args)
  if (values.help) {
    console.log(`${usage}\nParts: ${known.join(', ')}.`)
    process.exit()
  }
  const positionals = names.flatMap((name) =>
    name === 'installed' ? known.filter((part) => part.startsWith('installed-')) : name,
  )
  const unknown = positionals.filter((name) => !known.includes(name))
  if (unknown.length > 0) fail(`There is no part ${unknown.join(', ')}. There are: ${known.join(', ')}.`)
  const rounds = Number(values.rounds ?? (values.quick ? 1 : leastRounds))
  if (!Number.isInteger(rounds) || rounds < 1) fail('--rounds takes a whole number from 1.')
  const customers = values.customers === undefined ? undefined : Number(values.customers)
  if (customers !== undefined && !(customers > 0 && customers % 100 === 0))
    fail('--customers takes a multiple of 100.')
  const { quick, case: cases, who, statements } = values
  const keep = !quick && rounds >= leastRounds && cases.length + who.length === 0 && customers === undefined
  const before = values.before === undefined ? undefined : resolve(values.before)
  return {
    parts: positionals,
    rounds,
    quick,
    keep,
    cases,
    who,
    build: !values['no-build'],
    before,
    customers,
    statements,
  }
}

const usage = `Usage: npm run bench -- [part …] [--rounds N] [--quick]
  --rounds N  rounds of each case, ${leastRounds} by default and at least, for results to be kept
  --quick     a smoke test: one round, small sizes, nothing is judged or kept
  --case ID   only this case, of those whose ids a run prints; repeatable, and nothing is kept
  --who NAME  only this contestant; repeatable, and nothing is kept
  --before DIR  also measures that built checkout of the last release, in the parts that can
  --no-build    measures dist/ as it is
\`installed\` stands for the parts installed-*. \`buffers\` also takes:
  --customers N  only this size, and nothing is kept
  --statements   prints the costliest statements of each case`

function parse(args: string[]) {
  try {
    return parseArgs({
      args,
      allowPositionals: true,
      options: {
        rounds: { type: 'string' },
        quick: { type: 'boolean', default: false },
        case: { type: 'string', multiple: true, default: [] },
        who: { type: 'string', multiple: true, default: [] },
        before: { type: 'string' },
        customers: { type: 'string' },
        statements: { type: 'boolean', default: false },
        'no-build': { type: 'boolean', default: false },
        help: { type: 'boolean', short: 'h', default: false },
      },
    })
  } catch (error) {
    return fail(`${(error as Error).message}\n${usage}`)
  }
}

function fail(line: string): never {
  console.error(line)
  process.exit(2)
}
