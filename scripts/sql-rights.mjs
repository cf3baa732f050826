// What a function's text can show of the rule for rights: with more rights than its caller, a function only handles built-in
// values, and only resolves names in pg_catalog.

const polymorphic = /(\w+) any(?:element|array|nonarray|enum|compatible\w*|(?:multi)?range)\b/g

/** They take a value of any type without running its type's code. */
const harmless = ['concat', 'pg_typeof']

const fixedPath =
  /(SET|SET LOCAL) search_path (=|TO) pg_catalog, pg_temp(?!,)|set_config\('search_path', 'pg_catalog, pg_temp'/g

/** The only functions that may put a name into the first line of a dynamic query. T6's tests cover the first three, and the last only reads our own sequences. */
const withDynamicQueries = new Set(['lend_rows_to_owner', 'read_columns', 'read_table', 'sequence_states'])

/**
 * @param {string} name
 * @param {string} source a function's file
 * @returns {string[]}
 */
export function rightsProblems(name, source) {
  const text = source.replaceAll(/^\s*--.*/gm, '')
  const [, signature = '', options = '', body = ''] =
    /^CREATE ([^]*?)\n(LANGUAGE[^]*?)(?:\sAS \$\$|\nRETURN |\nBEGIN ATOMIC)([^]*)/m.exec(text) ?? []
  const problems = []
  if (text.replaceAll(fixedPath, '').includes('search_path'))
    problems.push('sets a search path other than pg_catalog, pg_temp')
  if (/\bEXECUTE (format\()?'(SELECT|WITH)\b.*(%|\|\|)/i.test(body) && !withDynamicQueries.has(name))
    problems.push("builds a query: read a user's table with read_table")
  if (options.includes('SECURITY DEFINER')) {
    if (!options.includes('search_path')) problems.push('runs as its owner without a fixed search path')
    for (const [, argument] of signature.matchAll(polymorphic)) {
      const rest = body.replaceAll(
        new RegExp(`\\b(${harmless.join('|')})\\(${argument}\\)|${argument} IS NULL`, 'g'),
        '',
      )
      if (!options.startsWith('LANGUAGE sql') || new RegExp(`\\b${argument}\\b|\\$\\d`).test(rest))
        problems.push(
          `runs as its owner, and takes any type as ${argument}: write it in LANGUAGE sql, and only pass that to ${harmless.join(', ')}`,
        )
    }
  }
  return problems.map((problem) => `the function ${name} ${problem}`)
}
