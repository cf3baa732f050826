// Writes the reference of streams, webhooks, jobs and consumers. `npm run docs:code` runs it, and a test checks the pages.
import { writeFileSync } from 'node:fs'
import { readSubjects } from './read-types.ts'
import { renderPages } from './render.ts'

for (const [file, text] of renderPages(readSubjects()))
  writeFileSync(new URL(`../../docs/reference/${file}`, import.meta.url), text)
