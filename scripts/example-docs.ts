// Copies the files of examples/ into the pages that show them, and the style of the diagrams into each of them, so
// that both look right on the site and on GitHub. `npm run docs:code` does this, and a test checks the copies.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'

const root = new URL('../', import.meta.url)

/** The text of a page with the current code below each `<!-- examples/… -->` and `<!-- deploy/… -->`. */
export function withExamples(page: string): string {
  return page.replaceAll(
    /^(<!-- ((?:examples|deploy)\/\S+) -->\n\n)(?:```[^]*?^```\n\n?)?/gm,
    (_all, marker: string, file: string) => {
      const code = readFileSync(new URL(file, root), 'utf8')
      const language = file.split('.').at(-1)!.replace('service', 'ini').replace(/^py$/, 'python')
      return `${marker}\`\`\`${language}\n${code}\`\`\`\n\n`
    },
  )
}

/** A diagram with the current style. */
export function withStyle(diagram: string): string {
  const style = readFileSync(new URL('docs/diagrams/style.css', root), 'utf8')
  return diagram.replace(/<style>[^]*?<\/style>/, () => `<style>\n${style}</style>`)
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  for (const entry of readdirSync(new URL('docs/', root), { withFileTypes: true }))
    if (entry.isDirectory() && entry.name !== 'node_modules') copyInto(`docs/${entry.name}/`, withExamples)
  copyInto('docs/diagrams/', withStyle)
}

function copyInto(folder: string, changed: (text: string) => string): void {
  for (const name of readdirSync(new URL(folder, root))) {
    const file = new URL(folder + name, root)
    if (/\.(?:md|svg)$/.test(name)) writeFileSync(file, changed(readFileSync(file, 'utf8')))
  }
}
