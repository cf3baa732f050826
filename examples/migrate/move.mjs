// Sends another tool's waiting jobs to Millrace, in one transaction.
// Replace `./jobs.js` with the module that declares all your jobs.
// Guide: node_modules/millrace/docs/choosing/migrate-jobs.md
import { parseArgs } from 'node:util'
import { app } from './jobs.js'

const { values } = parseArgs({
  options: {
    'dry-run': { type: 'boolean' },
    ignore: { type: 'string', multiple: true, default: [] },
  },
})
export const isDryRun = values['dry-run']

// Sends all runs or none, and returns whether it did. `read` returns the runs,
// each with its old `id`, and the options that it has `lost`.
export async function move(job, read) {
  const undo = new Error('Nothing has moved')
  let hasProblem = false

  function stop(id, reason) {
    console.error(`Job ${id} can't move: ${reason}`)
    hasProblem = true
    process.exitCode = 1
  }

  async function send(tx, { id, lost, data, ...options }) {
    for (const [name, value] of Object.entries(lost))
      if ((value ?? false) !== false && !values.ignore.includes(name))
        stop(id, `it has ${name}: ${JSON.stringify(value)}`)
    try {
      const { duplicate } = await job.send(data, { ...options, tx })
      const note = duplicate ? ' (dropped, because a run has its key)' : ''
      console.log(`Job ${id}${note}: ${JSON.stringify(options)}`)
    } catch (error) {
      if (error.code !== 'INVALID_INPUT') throw error
      stop(id, error.message)
    }
  }

  try {
    await app.store.transaction(async (tx) => {
      for (const run of await read(tx)) await send(tx, run)
      if (hasProblem || isDryRun) throw undo
    })
    return true
  } catch (error) {
    if (error !== undo) throw error
    console.log(undo.message)
    return false
  }
}

// Your modules may have opened connections, which would keep the script running.
export async function exit() {
  await app.close()
  process.stdout.write('', () => process.exit())
}
