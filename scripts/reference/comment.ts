/** What the reference shows of a doc comment. Only editors show the paragraphs after the first. */
export interface Comment {
  summary: string
  example: string
  throws: string[]
  /** `@param options.name` replaces the comment of an option whose type is shared, such as by jobs and queues. */
  params: Map<string, string>
  isHidden: boolean
}

/** @param source a doc comment with its stars, or nothing */
export function parseComment(source = ''): Comment {
  const text = source.replace(/^\/\*\*\s*|\s*\*\/$/g, '').replace(/^ *\* ?/gm, '')
  const [body = '', ...tags] = text.split(/^@/m)
  const tagged = (name: string): string[] =>
    tags.filter((tag) => tag.startsWith(name)).map((tag) => tag.slice(name.length).trim())
  const params = tagged('param').map((tag) => /^(\S+)([^]*)/.exec(tag)!)
  return {
    summary: prose(body.split('\n\n')[0]!),
    example: tagged('example').join('\n\n'),
    throws: tagged('throws').map(prose),
    params: new Map(params.map(([, name, meaning]) => [name!, prose(meaning!)])),
    isHidden: [...tagged('internal'), ...tagged('deprecated')].length > 0,
  }
}

/** On one line, without the numbers of guarantees, and with error codes and settings as code. */
function prose(text: string): string {
  return text
    .replaceAll(/\s+/g, ' ')
    .replaceAll(/ \([A-Z]\d+(?:, [A-Z]\d+)*\)/g, '')
    .replaceAll(/\{@link (.+?)\}/g, '`$1`')
    .replaceAll(/`[^`]*`|\b([A-Z]+_[A-Z_]+|CONFLICT|ABORTED)\b/g, (all, name) => (name ? `\`${name}\`` : all))
    .trim()
}

/** Takes `Default: none.` or `, default 20.` out of an option's summary. */
export function splitDefault(summary: string): { description: string; byDefault: string | undefined } {
  const [all = '', comma, byDefault] = /(?:(,) default| ?Default:) (.+?)\.(?= |$)/.exec(summary) ?? []
  return { description: summary.replace(all, comma ? '.' : '').trim(), byDefault }
}
