import type { PartResult } from '../harness/results.ts'

/** The version that a part has measured, and its machine. */
export function originOf({ version, machine }: PartResult): string {
  const { cpu, cores, memoryGb, node, postgres } = machine
  return `Millrace ${version} on one kind of machine: ${cpu}, ${cores} cores, ${memoryGb} GB, Node ${node.slice(1)}, Postgres ${postgres}`
}

/** Throws unless all parts have measured the same version on the same machine as the newest one. */
export function assertOneOrigin(results: readonly PartResult[]): void {
  const newest = originOf(results.reduce((a, b) => (a.startedAt > b.startedAt ? a : b)))
  const others = results.filter((result) => originOf(result) !== newest).map(({ part }) => part)
  if (others.length > 0)
    throw new Error(
      `The newest result is for ${newest}. Others aren't, so run \`npm run bench -- ${others.join(' ')}\`.`,
    )
}

/** The top of bench/README.md. */
export function originText(results: readonly PartResult[]): string {
  const days = results.map(({ startedAt }) => startedAt.slice(0, 10)).toSorted()
  const when = days[0] === days.at(-1) ? `on ${days[0]}` : `from ${days[0]} to ${days.at(-1)}`
  const versions = results.flatMap((result) => Object.entries(result.versions).map((pair) => pair.join(' ')))
  return [
    `All figures are for ${originOf(results[0]!)}. They were measured ${when}.`,
    `Other tools: ${[...new Set(versions)].toSorted().map(withNameAsCode).join(', ')}.`,
  ].join('\n\n')
}

function withNameAsCode(tool: string): string {
  return tool.replace(/^\S+/, '`$&`')
}
