// Writes the options that each public call knows. `npm run docs:code` runs it, and a test checks the file.
import { writeFileSync } from 'node:fs'
import { readOptions } from './read-options.ts'
import { renderOptions } from './render.ts'

writeFileSync(
  new URL('../../src/base/errors/known-options.ts', import.meta.url),
  renderOptions(readOptions()),
)
