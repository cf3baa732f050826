// Writes docs/public/schema.sql, for the site and the package. That file shows a database's administrator what the migrations
// create. It needs no database.
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { generateDrizzleJson, generateMigration } from 'drizzle-kit/api'
import { require } from 'tsx/cjs/api'
import { readSources } from './sql-sources.mjs'

const header = `-- Millrace's tables, functions and view, as this version's migrations leave them.
-- This file is for reading. Don't install Millrace from it: run \`npx millrace migrate\`. That command also records the
-- migrations and the installation, and Millrace can't start or upgrade without those records.
-- What only the release before this one needs isn't shown. It stays in your database until the next release.
--
-- Part 1: tables, sequences and indexes
-- Part 2: table settings and first rows
-- Part 3: functions, procedures and their triggers, each after the functions that it calls
-- Part 4: the view
--
-- Paths in the comments are those of Millrace's repository.`

const folder = fileURLToPath(new URL('../drizzle', import.meta.url))
const file = new URL('../docs/public/schema.sql', import.meta.url)

/** @returns {Promise<string>} the file's text */
export async function writeSchemaFile() {
  const text = await schemaText()
  // tests pack at the same time, and must not see half of the file
  if (!existsSync(file) || readFileSync(file, 'utf8') !== text) writeFileSync(file, text)
  return text
}

/** @returns {Promise<string>} */
async function schemaText() {
  const tables = require('./default-tables.cjs', import.meta.url)
  const statements = await generateMigration(generateDrizzleJson({}), generateDrizzleJson(tables))
  const sources = [...readSources(folder)]
  /** @type {(paths: RegExp) => string[]} */
  const from = (paths) =>
    sources.filter(([path]) => paths.test(path)).map(([path, text]) => `-- Source: drizzle/${path}\n${text}`)
  const parts = [
    statements.map((statement) => statement.trim()),
    from(/^tables\.sql$/),
    from(/^functions\//),
    from(/^views\//),
  ]
  const titles = header.match(/^-- Part .*/gm)
  const rule = `-- ${'='.repeat(100)}`
  const texts = parts.flatMap((part, index) => [`${rule}\n${titles[index]}\n${rule}`, ...part])
  return `${[header, ...texts].join('\n\n')}\n`
}
