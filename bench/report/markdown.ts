/** Replaces what stands between `<!-- NAME -->` and the next `<!-- end -->`. */
export function withBlock(page: string, name: string, content: string): string {
  const mark = `<!-- ${name} -->`
  const begin = page.indexOf(mark)
  const end = page.indexOf('<!-- end -->', begin)
  if (begin < 0 || end < 0) throw new Error(`bench/README.md has no block ${mark}`)
  return `${page.slice(0, begin)}${mark}\n\n${content}\n\n${page.slice(end)}`
}
