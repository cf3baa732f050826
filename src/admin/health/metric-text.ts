// Prometheus's text format. A library for it would be in every serverless function, because builders follow the lazy import
// of `app.start()`, and would bring the files of /proc that it names.

/** The labels of one value. */
export type Labels = Record<string, string | number>

/** A metric that can write itself. */
export interface Metric {
  text(): string
}

/** A gauge or a counter, with one value for each set of labels. */
export interface Values extends Metric {
  set(labels: Labels, value: number): void
  clear(): void
}

export function createValues(type: 'gauge' | 'counter', name: string, help: string): Values {
  const lines = new Map<string, string>()
  return {
    set: (labels, value) => void lines.set(labelText(labels), lineOf(name, labels, value)),
    clear: () => lines.clear(),
    text: () => headOf(type, name, help) + [...lines.values()].join(''),
  }
}

/**
 * A histogram without labels.
 *
 * @param buckets their upper limits, in ascending order
 */
export function createHistogram(
  name: string,
  help: string,
  buckets: readonly number[],
): Metric & { count(value: number): void } {
  /** The last one counts values above all limits. */
  const counts = buckets.map(() => 0).concat(0)
  let sum = 0
  return {
    count(value) {
      let index = 0
      while (index < buckets.length && value > buckets[index]!) index++
      counts[index]!++
      sum += value
    },
    text: () => headOf('histogram', name, help) + histogramLines(name, {}, { buckets, counts, sum }),
  }
}

/** One histogram. `counts` has the values of each bucket alone, and then those above all limits. */
export function histogramLines(
  name: string,
  labels: Labels,
  { buckets, counts, sum }: { buckets: readonly number[]; counts: readonly number[]; sum: number },
): string {
  let total = 0
  const lines = counts.map((count, index) =>
    lineOf(`${name}_bucket`, { ...labels, le: buckets[index] ?? '+Inf' }, (total += count)),
  )
  return lines.join('') + lineOf(`${name}_sum`, labels, sum) + lineOf(`${name}_count`, labels, total)
}

export function headOf(type: string, name: string, help: string): string {
  return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`
}

export function lineOf(name: string, labels: Labels, value: number): string {
  return `${name}${labelText(labels)} ${value}\n`
}

/** Labels are our own words and the names of jobs, which JSON and Prometheus quote alike. */
function labelText(labels: Labels): string {
  const pairs = Object.entries(labels).map(([label, value]) => `${label}=${JSON.stringify(String(value))}`)
  return pairs.length === 0 ? '' : `{${pairs.join(',')}}`
}
