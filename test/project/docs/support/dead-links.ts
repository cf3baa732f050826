import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { headingSlug } from '../../../../scripts/heading-slug.mjs'

/** The pages that people read in the repository or in the installed package, from its root. */
export function pagesIn(root: string): string[] {
  return ['.', 'docs', 'bench', 'deploy', 'examples']
    .filter((folder) => existsSync(join(root, folder)))
    .flatMap((folder) =>
      readdirSync(join(root, folder), { recursive: folder !== '.', encoding: 'utf8' })
        .filter((name) => /\.md$|^llms\.txt$/.test(name) && !name.includes('node_modules'))
        .map((name) => join(folder, name)),
    )
}

/** The links and images of these pages that lead to no file, or to no heading. */
export function deadLinksIn(root: string): string[] {
  const site = join(root, 'docs/')
  const dead: string[] = []
  for (const page of pagesIn(root).map((name) => join(root, name))) {
    for (const [, target] of proseOf(page).matchAll(/(?:\]\(|<img [^>]*src=")([^)"\s]+)[)"]/g)) {
      if (/^[a-z]+:/.test(target!)) continue
      const [path, anchor] = target!.split('#')
      const file = path === '' ? page : join(dirname(page), path!)
      // the site has no other pages
      const isShown = !page.startsWith(site) || file.startsWith(site)
      const leads = isShown && existsSync(file) && (anchor === undefined || anchorsOf(file).has(anchor))
      if (!leads) dead.push(`${relative(root, page)}: ${target}`)
    }
  }
  return dead
}

/** The text without its code, in which a bracket is no link. */
function proseOf(file: string): string {
  return readFileSync(file, 'utf8')
    .replaceAll(/^```[^]*?^```$/gm, '')
    .replaceAll(/`[^`\n]*`/g, (code) => (code.includes('](') ? '' : code))
}

function anchorsOf(file: string): Set<string> {
  const headings = proseOf(file).matchAll(/^#{1,6} (.*?)(?: \{#([\w-]+)\})?$/gm)
  return new Set(Array.from(headings, ([, text, id]) => id ?? headingSlug(text!)))
}
