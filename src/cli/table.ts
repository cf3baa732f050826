import { stripVTControlCharacters } from 'node:util'

/** Aligns rows in columns. Colour codes don't count as width. */
export function table(head: string[], rows: string[][]): string {
  const all = [head, ...rows]
  const widths = head.map((_, column) =>
    all.reduce((most, row) => Math.max(most, widthOf(row[column] ?? '')), 0),
  )
  return all.map((row) => `${lineOf(row, widths)}\n`).join('')
}

function lineOf(row: string[], widths: number[]): string {
  return row
    .map((cell, column) => cell + ' '.repeat(Math.max(0, (widths[column] ?? 0) - widthOf(cell))))
    .join('  ')
    .trimEnd()
}

function widthOf(cell: string): number {
  return stripVTControlCharacters(cell).length
}
