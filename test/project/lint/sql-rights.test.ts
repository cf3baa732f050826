import { expect, it } from 'vitest'
import { rightsProblems } from '../../../scripts/sql-rights.mjs'

const fixed = 'SET search_path = pg_catalog, pg_temp'
const definer = `SECURITY DEFINER ${fixed}`
const problemsOf = (options: string, body: string) =>
  rightsProblems(
    'f',
    `CREATE OR REPLACE FUNCTION "millrace"."f"(data anycompatible) RETURNS text\nLANGUAGE ${options} AS $$\n${body}\n$$;`,
  )

it.each([
  [`plpgsql ${definer}`, 'BEGIN RETURN concat(data); END', 'takes any type as data'],
  [`sql ${definer}`, 'SELECT data::text', 'takes any type as data'],
  [`sql ${definer}`, 'SELECT $1::text', 'takes any type as data'],
  ['sql SECURITY DEFINER', 'SELECT 1', 'without a fixed search path'],
  [`sql ${definer}, public`, 'SELECT 1', 'sets a search path other than'],
  [
    `plpgsql ${fixed}`,
    `BEGIN PERFORM set_config('search_path', v_path, true); END`,
    'sets a search path other than',
  ],
  [`plpgsql ${fixed}`, `BEGIN EXECUTE format('SELECT count(*) FROM %s', p_table); END`, 'builds a query'],
])('T6: refuses LANGUAGE %s with %s', (options, body, problem) => {
  expect(problemsOf(options, body)).toEqual([expect.stringContaining(problem)])
})

it("accepts a function that only passes on a value's text and type", () => {
  expect(problemsOf(`sql ${definer}`, 'SELECT g(concat(data), pg_typeof(data))')).toEqual([])
})
