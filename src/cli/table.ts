/** Aligns rows in columns, by their width in a terminal. */
export async function table(head: string[], rows: string[][]): Promise<string> {
  const { default: widthOf } = await import('string-width')
  const all = [head, ...rows].map((row) => row.map((text) => ({ text, width: widthOf(text) })))
  const widths = head.map((_, column) =>
    all.reduce((most, row) => Math.max(most, row[column]?.width ?? 0), 0),
  )
  const padded = all.map((row) =>
    row.map(({ text, width }, at) => text + ' '.repeat((widths[at] ?? width) - width)),
  )
  return padded.map((row) => `${row.join('  ').trimEnd()}\n`).join('')
}
