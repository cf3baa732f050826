// What keeps the SQL sources readable: the names and the length of functions, the paths in comments, and ASCII, which every encoding has.

/** For a file in drizzle/functions/webhooks, with its heading. */
const mostLines = 260

const namedPath = /(?<![\w./-])(?:src|test|docs|drizzle|scripts|bench|console|workers|examples)\/[\w./-]*\w/g

/**
 * @param {string} file such as `drizzle/tables.sql`
 * @param {string} text
 * @param {(path: string) => boolean} exists takes a path from the repository's root
 * @returns {string[]}
 */
export function textProblems(file, text, exists) {
  const lines = text.trimEnd().split('\n')
  const problems = lines.flatMap((line, index) =>
    (/--.*/.exec(line)?.[0].match(namedPath) ?? [])
      .filter((path) => !exists(path))
      .map((path) => `${file}:${index + 1} names ${path}, which doesn't exist`),
  )
  for (const [index, line] of lines.entries())
    if (/\P{ASCII}/u.test(line))
      problems.push(`${file}:${index + 1} is not ASCII, so some databases would refuse it`)
  if (/^drizzle\/functions\/.*\d\.sql$/.test(file))
    problems.push(`${file} has a name that ends in a number: name the function after what it does now`)
  if (file.startsWith('drizzle/functions/webhooks/') && lines.length > mostLines)
    problems.push(
      `${file} has ${lines.length} lines, and may have ${mostLines}: make a phase of it a function`,
    )
  return problems
}
