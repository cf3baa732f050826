// Checks the layers, the rights and the texts of the SQL sources, and who sets which column, for `npm run lint`.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import { writerProblems } from './column-writers.mjs'
import { layerProblems } from './sql-layers.mjs'
import { rightsProblems } from './sql-rights.mjs'
import { readFunctions, readSources } from './sql-sources.mjs'
import { textProblems } from './sql-texts.mjs'

const root = fileURLToPath(new URL('..', import.meta.url))
const folder = join(root, 'drizzle')
const ofTexts = ['planner-sets.sql', ...readSources(folder).keys()].flatMap((file) =>
  textProblems(`drizzle/${file}`, readFileSync(join(folder, file), 'utf8'), (path) =>
    existsSync(join(root, path)),
  ),
)
const functions = readFunctions(folder)
const ofRights = [...functions].flatMap(([name, { text }]) => rightsProblems(name, text))
const scripts = ['src', 'workers'].flatMap((top) =>
  readdirSync(join(root, top), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts'))
    .map((file) => `${top}/${file.replaceAll(sep, '/')}`),
)
const sources = [...Array.from(readSources(folder).keys(), (file) => `drizzle/${file}`), ...scripts]
const ofWriters = writerProblems(
  new Map(sources.map((path) => [path, readFileSync(join(root, path), 'utf8')])),
)
for (const problem of [...layerProblems(functions), ...ofRights, ...ofTexts, ...ofWriters]) {
  console.error(problem)
  process.exitCode = 1
}
