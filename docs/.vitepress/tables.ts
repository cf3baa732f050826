import type { MarkdownRenderer } from 'vitepress'

/** About as many characters as a phone can show side by side, if each cell has two lines. */
const narrowRow = 60

/** Marks the tables whose rows style.css stacks on a phone, and gives their cells the names of their columns. */
export function markTables(md: MarkdownRenderer): void {
  md.core.ruler.push('mark_tables', ({ tokens }) => {
    for (const [start, table] of tokens.entries()) {
      if (table.type !== 'table_open') continue
      const end = tokens.findIndex(({ type }, index) => index > start && type === 'table_close')
      const inside = tokens.slice(start, end)
      const heads = inside.flatMap(({ type }, index) =>
        type === 'th_open' ? inside[index + 1]!.content : [],
      )
      const hasOptions = heads.join() === 'option,type,default,description'
      const rows = inside
        .map(({ type, content }) => (type === 'tr_open' ? '\n' : content))
        .join('')
        .split('\n')
      if (!hasOptions && heads.length <= 4 && rows.every((row) => row.length <= narrowRow)) continue
      table.attrJoin('class', hasOptions ? 'stacked options' : 'stacked')
      for (const [index, cell] of inside.filter(({ type }) => type === 'td_open').entries()) {
        const label = heads[index % heads.length]!.replace(/\]\(.*?\)|[`*[]/g, '')
        if (label) cell.attrSet('data-label', label)
      }
    }
  })
  // VitePress's own rule drops the attributes
  md.renderer.rules.table_open = (tokens, index) =>
    `<table tabindex="0"${md.renderer.renderAttrs(tokens[index]!)}>\n`
}
