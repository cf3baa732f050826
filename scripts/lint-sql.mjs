// Checks the layers, the rights and the texts of the SQL sources, for `npm run lint`.
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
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
for (const problem of [...layerProblems(functions), ...ofRights, ...ofTexts]) {
  console.error(problem)
  process.exitCode = 1
}
