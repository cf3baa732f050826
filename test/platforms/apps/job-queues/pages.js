// Runs the code of the guide. The test has copied it to pages/, as JavaScript.
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { promisify } from 'node:util'
import * as millrace from 'millrace/app'
import { z } from 'zod'
import { quietApp } from './tools/millrace.js'

const AsyncFunction = (async () => {}).constructor

/** Runs a block with the `given` variables, and returns its exports. Its app is closed when the story ends. */
export async function runBlock(q, path, given) {
  const code = readFileSync(`pages/${path}`, 'utf8')
  const [, exports] = /^export \{([^}]*)\}/m.exec(code)
  const body = code.replaceAll(/^import .*|^export \{[^}]*\}/gm, '')
  const variables = { ...millrace, z, defineApp: () => quietApp(q.place.url), ...given }
  const made = await new AsyncFunction(...Object.keys(variables), `${body}\nreturn {${exports}}`)(
    ...Object.values(variables),
  )
  void q.ended.then(() => made.app?.close({ graceMs: 0 }))
  return made
}

/** Runs a page's script beside the job of that page. */
export function moveJobs(q, page) {
  const env = { ...process.env, DATABASE_URL: q.place.url }
  return promisify(execFile)(process.execPath, ['move-jobs.mjs'], { cwd: `pages/${page}`, env })
}

/** What a script has moved, in the order of the runs. */
export function movedRuns(q) {
  return q.sql(`select r.data, m.priority, m.max_attempts as attempts, r.key,
      greatest(0, round(extract(epoch from r.due_at - now()) / 600) * 10)::integer as minutes
    from millrace.job_runs r join millrace.messages m using (id) order by id`)
}
