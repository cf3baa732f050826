import { table } from '../../scripts/markdown.ts'
import type { PartResult } from '../harness/results.ts'

function describe({ machine }: PartResult): string[] {
  const { cpu, cores, memoryGb, node, postgres } = machine
  return [`${cpu}, ${cores} cores, ${memoryGb} GB`, node, postgres]
}

function byMachine(results: readonly PartResult[]): PartResult[][] {
  const keys = results.map((result) => describe(result).join())
  return [...new Set(keys)].map((key) => results.filter((_, n) => keys[n] === key))
}

/** The letter by which the tables name the machine of a part. */
export function machineOf(result: PartResult, results: readonly PartResult[]): string {
  return String.fromCharCode(65 + byMachine(results).findIndex((group) => group.includes(result)))
}

/** What each letter stands for, and the versions of the other tools. */
export function machinesTable(results: readonly PartResult[]): string {
  const range = (sorted: unknown[]): string => [...new Set([sorted[0], sorted.at(-1)])].join(' to ')
  const rows = byMachine(results).map((group) => [
    machineOf(group[0]!, results),
    ...describe(group[0]!),
    range(group.map(({ startedAt }) => startedAt.slice(0, 10)).toSorted()),
    range(group.map(({ machine }) => machine.loadBefore).toSorted((a, b) => a - b)),
  ])
  const versions = results.flatMap((result) => Object.entries(result.versions).map((pair) => pair.join(' ')))
  const head = ['', 'machine', 'Node', 'Postgres', 'measured', 'load average before']
  return `${table(head, rows)}\n\nVersions: ${[...new Set(versions)].toSorted().join(', ')}.`
}
