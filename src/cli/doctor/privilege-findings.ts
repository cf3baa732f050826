import { firstNames } from '../../base/errors/text.ts'
import { dataReaders, type DataReader } from '../../postgres/db/grants/data-readers.ts'
import { openFunctions, riskyGrants } from '../../postgres/db/grants/excess-grants.ts'
import { readMigrationFiles } from '../../postgres/db/migrate/node-files.ts'
import type { Db } from '../../postgres/db/port.ts'
import type { Finding } from '../../base/api/diagnosis.ts'

const topic = 'privileges'

/** Whether a role can do or read more than it was meant to. */
export async function privileges(db: Db): Promise<Finding[]> {
  const files = await readMigrationFiles()
  const [open, risky] = [await openFunctions(db, files), await riskyGrants(db, files)]
  const findings: Finding[] = []
  for (const role of new Set(open.map((one) => one.role))) {
    const names = open.filter((one) => one.role === role).map(({ name }) => name)
    const cause = role === null ? 'as after a restore without privileges' : 'by default privileges'
    const text = `${who(role)} can call functions that run as their owner, ${cause}: ${names.join(', ')}. Run \`millrace migrate\` as their owner`
    findings.push({ level: 'fail', topic, text })
  }
  for (const role of new Set(risky.map((one) => one.role))) {
    const held = risky.filter((one) => one.role === role).map(({ privilege }) => privilege)
    const effect = held.some((one) => one === 'CREATE' || one === 'TRIGGER')
      ? "can have its own code run as the owner of Millrace's tables"
      : 'needs no grant of its own for that'
    const text = `${who(role)} has ${held.join(', ')} in schema ${db.schema}, and ${effect}. Revoke that, also from default privileges`
    findings.push({ level: 'warn', topic, text })
  }
  const readers = await dataReaders(db, files)
  findings.push(...exposures(readers.filter(({ isExposed }) => isExposed)))
  if (findings.length > 0) return findings
  // only the operator knows whom these stand for
  const others = [...new Set(readers.map(({ role }) => role!))]
  const also = others.length === 0 ? '' : `; these don't run Millrace, but can read its data: ${some(others)}`
  return [{ level: 'ok', topic, text: `only roles with a grant can act as the owner${also}` }]
}

function exposures(readers: DataReader[]): Finding[] {
  const ofAll = new Set(readers.filter(({ role }) => role === null).map(({ relation }) => relation))
  const own = readers.filter(({ role, relation }) => role === null || !ofAll.has(relation))
  return [...new Set(own.map(({ role }) => role))].map((role) => {
    const ways = own.flatMap((one) =>
      one.role === role ? (one.relation ?? 'default privileges on new tables') : [],
    )
    const whom = role === null ? who(role) : `${who(role)}, which a Data API gives to its visitors,`
    const text = `${whom} has access to Millrace's data through ${some(ways)}. Revoke that grant or membership, and keep your views in a private schema`
    return { level: 'warn', topic, text }
  })
}

function some(names: string[]): string {
  return firstNames(names, 5)
}

function who(role: string | null): string {
  return role === null ? 'every role (PUBLIC)' : `role ${role}`
}
