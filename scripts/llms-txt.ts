// Generates llms.txt (https://llmstxt.org) from the sidebar of the site. `npm run docs:code` writes it, and a test
// checks that it is up to date.
import { writeFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { sidebar } from '../docs/.vitepress/sidebar.ts'

/** The file of a page, from the root of the package. */
function fileOf(link: string): string {
  return `docs${link.replace(/\/$/, '/index')}.md`
}

/** The text of llms.txt. */
export function llmsTxt(): string {
  const sections = sidebar.map(({ text: title, items }) => {
    const lines = items.map(({ text, link, about }) => `- [${text}](${fileOf(link)}): ${about}\n`)
    return `## ${title}\n\n${lines.join('')}`
  })
  return `# Millrace

> Durable event streams in your own Postgres, delivered as signed webhooks. It runs as a service for any language, or in a TypeScript app, where it also runs background jobs.

These pages are the manual of the installed version. Their paths are relative to this file. Most apps only need
\`defineApp\` from \`millrace/app\`, and none of the pages under "Advanced".

"Reference" has each call, route and command. The types in \`dist/src\` add rare cases. \`npx millrace dev\` serves
the HTTP API's description at \`/openapi.json\`. [The changelog](CHANGELOG.md) says what is new.

${sections.join('\n')}`
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  writeFileSync(new URL('../llms.txt', import.meta.url), llmsTxt())
}
