import { listDeployments, restoreDeployment, retireDeployment } from '../work/jobs/stored-deployments.ts'
import type { Io } from './io.ts'
import { printable, printableJson } from './printable.ts'
import { createStyle } from './style.ts'
import { table } from './table.ts'
import { withDatabase } from './with-database.ts'

const name = 'millrace deployments'

export function runList(io: Io, { limit, json }: { limit: number; json?: boolean }): Promise<void> {
  return withDatabase(io, name, async ({ db, description }) => {
    const found = await listDeployments(db, limit)
    if (json === true) return found.forEach((one) => io.stdout.write(`${printableJson(one)}\n`))
    if (found.length === 0)
      return void io.stdout.write(`No app has run on this database yet: ${description}\n`)
    const rows = found.map(({ id, app, current, appliedAt, version, jobs }) => [
      ...[String(id), printable(app ?? '-'), current ? 'current' : 'replaced', `${appliedAt.slice(0, 19)}Z`],
      ...[printable(version ?? '-'), jobs.join(', ')],
    ])
    io.stdout.write(await table(['ID', 'APP', 'STATE', 'APPLIED', 'VERSION', 'JOBS'], rows))
  })
}

export function runChange(io: Io, change: 'use' | 'retire', id: number): Promise<void> {
  return withDatabase(io, name, async ({ db, description }) => {
    const warnings = await (change === 'use' ? restoreDeployment : retireDeployment)(db, id)
    for (const warning of warnings ?? []) io.stderr.write(`${warning}\n`)
    const done = `deployment ${id} is ${change === 'use' ? 'current' : 'retired'}`
    io.stdout.write(`${createStyle(io.stdout, io.env).green('✓')} ${done}: ${description}\n`)
  })
}
