// Decides whether the changelog has the upgrade step for a break. docs/contributing/breaking-changes.md has the rule.
import type { Name } from './reference-names.ts'

/** Each list item above the release's heading, and the text between a heading and its list. The newest section counts, with or without a date. */
export function stepsSince(version: string, changelog: string): string[] {
  const sections = changelog.split(/^(?=##+ )/m)
  const released = sections.findIndex((section) => section.split(/\s/)[1] === version)
  if (released < 0) throw new Error(`CHANGELOG.md has no heading for ${version}, the last release.`)
  return sections.slice(0, released).flatMap((section) => section.split(/^(?=- )/m))
}

/** Says what to add for each name, unless one step has it in backticks, together with the call that took it. */
export function missingForNames(gone: Name[], steps: string[]): string[] {
  return gone.flatMap(({ name, of, in: place }) => {
    const words = of === undefined ? [name] : [name, of]
    if (steps.some((step) => words.every((word) => step.includes(`\`${word}\``)))) return []
    const wanted = words.map((word) => `\`${word}\``).join(' and ')
    return `\`${name}\` is gone from ${of ?? place ?? 'the reference'}. Put it back, or add an upgrade step to CHANGELOG.md that names ${wanted}, in backticks.`
  })
}

/**
 * Says what to add for each sample, unless a step with code names it in a comment.
 *
 * @param failures the compiler's errors, by the name of their sample
 */
export function missingForSamples(failures: Map<string, string[]>, steps: string[]): string[] {
  const comments = steps
    .filter((step) => /^ *```/m.test(step))
    .flatMap((step) => step.match(/(?<=<!-- breaks )[^]*?(?=-->)/g) ?? [])
  const named = new Set(comments.flatMap((samples) => samples.split(/\s+/)))
  return [...failures]
    .filter(([sample]) => !named.has(sample))
    .map(
      ([sample, errors]) =>
        `A sample of the last release doesn't compile. Undo the break, or add an upgrade step to CHANGELOG.md, with the code before and after, and with <!-- breaks ${sample} -->\n${errors.join('\n')}`,
    )
}
