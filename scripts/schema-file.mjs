// The text of docs/public/schema.sql, which shows a database's administrator what the migrations create. It needs no database.
import { generateDrizzleJson, generateMigration } from 'drizzle-kit/api'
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
-- Part 5: functions that only earlier releases call
--
-- Written by \`npm run db:generate\`. Paths in the comments are those of Millrace's repository.`

/**
 * @param {string} folder has the SQL sources
 * @param {Record<string, unknown>} tables the exports of Drizzle's schema
 * @returns {Promise<string>}
 */
export async function schemaText(folder, tables) {
  const statements = await generateMigration(generateDrizzleJson({}), generateDrizzleJson(tables))
  const sources = [...readSources(folder)]
  /** @type {(paths: RegExp) => string[]} */
  const from = (paths) =>
    sources.filter(([path]) => paths.test(path)).map(([path, text]) => `-- Source: drizzle/${path}\n${text}`)
  const parts = [
    statements.map((statement) => statement.trim()),
    from(/^tables\.sql$/),
    from(/^functions\/(?!legacy\/)/),
    from(/^views\//),
    from(/^functions\/legacy\//),
  ]
  const titles = header.match(/^-- Part .*/gm)
  const rule = `-- ${'='.repeat(100)}`
  const texts = parts.flatMap((part, index) => [`${rule}\n${titles[index]}\n${rule}`, ...part])
  return `${[header, ...texts].join('\n\n')}\n`
}
