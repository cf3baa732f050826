import { quotedName, quotedText } from '../sql-text.ts'
import { grantStatements, publishGrantStatements } from './grant-statements.ts'
import type { HeldGrant } from './held-grants.ts'

/** A role that had grants in the schema before an upgrade. It keeps all of them. */
export interface GrantedRole {
  name: string
  /**
   * `runtime` and `publisher` have what `millrace grants` prints, without and with `--publish-only`, and get what the
   * new version needs. `custom` has another set, and gets nothing on new tables. If it could publish or send, it still can.
   */
  kind: 'runtime' | 'publisher' | 'custom'
}

const written = [
  ...['horizon_marks', 'webhooks', 'webhook_secrets', 'deliveries', 'attempts'],
  ...['messages', 'dead_letters', 'dedupe_keys', 'locks', 'schedules'],
]

/**
 * What every version has granted to a role that runs Millrace. Never add to it: roles from earlier versions would no
 * longer be recognized. A role with less was restricted on purpose, and an upgrade must not undo that.
 */
const signsOfRuntime: Record<string, string[]> = {
  SELECT: [
    ...[...written, 'installation', 'migrations', 'api_keys', 'streams', 'events', 'event_offset'],
    ...['offsets', 'publish_keys', 'queues', 'topic_bindings'],
  ],
  INSERT: [...written, 'api_keys', 'streams', 'offsets', 'queues', 'topic_bindings'],
  UPDATE: [...written, 'streams', 'offsets', 'publish_keys', 'queues'],
  DELETE: [...written, 'api_keys', 'publish_keys', 'topic_bindings'],
  USAGE: ['messages_id_seq', 'lock_fence'],
  EXECUTE: ['append', 'trim_events'],
}

/**
 * A write in a caller's transaction used to call one of the first, and now needs the others too. Default privileges may close
 * new functions, so whoever has one of the first gets them, also PUBLIC. They run with the caller's privileges, so they
 * allow nothing new.
 */
const wakeFunctions = new Set(['wake_stream', 'wake_queue'])
const transactionFunctions = [
  'send_one',
  'append_one',
  'wake_after_write',
  'server_run',
  'wake_committed',
  'announce_wake',
]
/** The same for a publish with an idempotency key. */
const sharingRoutines = ['publish_each', 'append_each']

/** Tells from their grants what the roles are for. */
export function grantedRoles(grants: readonly HeldGrant[]): GrantedRole[] {
  const names = new Set(grants.flatMap(({ role }) => role ?? []))
  return Array.from(names, (name) => ({ name, kind: kindOf(grants.filter(({ role }) => role === name)) }))
}

function kindOf(own: readonly HeldGrant[]): GrantedRole['kind'] {
  const held = new Set(own.map(({ privilege, name }) => `${privilege} ${name}`))
  const signs = Object.entries(signsOfRuntime)
  if (signs.every(([privilege, names]) => names.every((name) => held.has(`${privilege} ${name}`))))
    return 'runtime'
  return own.some(allowsPublishing) && own.every(({ privilege }) => privilege === 'EXECUTE')
    ? 'publisher'
    : 'custom'
}

function allowsPublishing({ privilege, name }: HeldGrant): boolean {
  return privilege === 'EXECUTE' && name === 'append'
}

/**
 * The statements that keep roles working after a migration. They belong in its transaction, because processes that are
 * running use its functions as soon as it commits.
 *
 * @param grants from before the upgrade
 * @param routines the names of those that the migration creates
 */
export function extendGrants(
  grants: readonly HeldGrant[],
  schema: string,
  routines: readonly string[],
): string[] {
  const wanted = ({ name: role, kind }: GrantedRole): string[] => {
    if (kind === 'runtime')
      return [
        ...grantStatements(role, schema),
        ...routines.map((name) => `GRANT EXECUTE ON ROUTINE "${schema}"."${name}" TO ${quotedName(role)}`),
      ]
    const publishes = grants.some((grant) => grant.role === role && allowsPublishing(grant))
    return publishes ? publishGrantStatements(role, schema) : []
  }
  return [
    ...grantedRoles(grants).flatMap(wanted).filter(namesObjects),
    ...(routines.includes('wake_after_write') ? grantsForWriters(grants, schema, transactionFunctions) : []),
    ...(routines.includes('publish_each') ? grantsForWriters(grants, schema, sharingRoutines) : []),
    ...(routines.includes('unread_events') ? grantsForReaders(grants, schema) : []),
    ...(routines.includes('continue_scans') ? grantsFor(needsOfCleanUp, grants, schema) : []),
    ...(routines.includes('renew_ancestry') ? grantsFor(needsOfAncestry, grants, schema) : []),
    ...(routines.includes('pass_on_events') ? grantsFor(needsOfErasures, grants, schema) : []),
    ...(routines.includes('fill_backlog_2') ? grantsFor(needsOfLooks, grants, schema) : []),
    ...(routines.includes('keep_requests_2') ? grantsFor(needsOfAnswers, grants, schema) : []),
    ...(routines.includes('unrouted_streams') ? grantsFor(needsOfClaims, grants, schema) : []),
    ...(routines.includes('webhooks_behind') ? grantsFor(needsOfMonitoring, grants, schema) : []),
    ...(routines.includes('advance_start') ? [grantOfColumn(schema, 'streams', 'starts_after')] : []),
    ...(routines.includes('keep_pause') ? [grantOfColumn(schema, 'webhooks', 'takeovers')] : []),
    ...(routines.includes('plan_tries') ? grantsFor(needsOfRecovery, grants, schema) : []),
    ...(routines.includes('relay_wakes') ? grantsFor(needsOfRelay, grants, schema) : []),
    ...(routines.includes('audit_webhooks') ? grantsFor(needsOfAudit, grants, schema) : []),
    ...(routines.includes('choose_webhooks') ? grantsFor(needsOfPhases, grants, schema) : []),
    ...(routines.includes('recover_webhook') ? grantsFor(needsOfRecover, grants, schema) : []),
  ].map(ifItExists)
}

function grantsForWriters(grants: readonly HeldGrant[], schema: string, routines: string[]): string[] {
  const roles = new Set(grants.filter(({ name }) => wakeFunctions.has(name)).map(granteeOf))
  return [...roles].flatMap((to) =>
    routines.map((name) => `GRANT EXECUTE ON ROUTINE "${schema}"."${name}" TO ${to}`),
  )
}

/** Whoever could read a consumer's page or a webhook's state now also reads what they have missed. */
function grantsForReaders(grants: readonly HeldGrant[], schema: string): string[] {
  const reading = grants.filter(
    ({ name, privilege }) => privilege === 'SELECT' && ['offsets', 'webhooks'].includes(name),
  )
  return Array.from(
    new Set(reading.map(granteeOf)),
    (to) => `GRANT SELECT ON TABLE "${schema}"."reader_states" TO ${to}`,
  )
}

/** Reads now use a new column, which a role with only some columns of that table would lack. */
function grantOfColumn(schema: string, name: string, column: string): string {
  const table = `"${schema}"."${name}"`
  return `EXECUTE (
    SELECT coalesce(${quotedText(`GRANT SELECT (${column}) ON ${table} TO `)}::text || pg_catalog.string_agg(
        CASE WHEN g.grantee = 0::oid THEN 'PUBLIC' ELSE g.grantee::regrole::text END, ', '::text), '')
      FROM pg_catalog.pg_attribute a CROSS JOIN LATERAL pg_catalog.aclexplode(a.attacl) g
      WHERE a.attrelid = ${quotedText(table)}::regclass::oid AND a.attname = 'id'::name AND g.privilege_type = 'SELECT'::text)`
}

/** For each privilege on an object, what its holders now need too: privileges, and their table or function. */
type Needs = Record<string, [string, string][]>

const all = 'SELECT, INSERT, UPDATE, DELETE'

/** Whoever could save failed deliveries, or do a part of the clean-up, now needs more for that. */
const needsOfCleanUp: Needs = {
  'INSERT deliveries': [[all, 'failed_events']],
  'DELETE deliveries': [
    ['SELECT, UPDATE', 'scans'],
    ['SELECT, UPDATE, DELETE', 'reader_states'],
  ],
  'DELETE runs': [[all, 'dedupe_tenants']],
  'SELECT horizon_marks': [['SELECT', 'held_ranges']],
  'EXECUTE trim_events': [['EXECUTE', 'expire_events']],
}

/** The check of the environment, `migrate` and `adopt` now use `ancestry` wherever they use `installation`. */
const needsOfAncestry: Needs = {
  'SELECT installation': [['SELECT', 'ancestry']],
  'INSERT installation': [['INSERT', 'ancestry']],
  'UPDATE installation': [[all, 'ancestry']],
  'DELETE installation': [['SELECT, DELETE', 'ancestry']],
  'TRUNCATE installation': [['SELECT, DELETE, TRUNCATE', 'ancestry']],
}

/** Whoever could fail a run, remove one or publish an alert now also notes its event, for erasures. */
const needsOfErasures: Needs = {
  'INSERT runs': [['SELECT, INSERT', 'run_events']],
  'DELETE runs': [['SELECT, INSERT', 'run_events']],
  'INSERT job_alerts': [['SELECT, INSERT, UPDATE', 'failed_events']],
}

/** The callers of these functions now call new ones, which run with the caller's privileges too. */
const needsOfLooks: Needs = {
  'EXECUTE route_to_jobs': [['EXECUTE', 'route_to_jobs_2']],
  'EXECUTE fill_backlog': [['EXECUTE', 'fill_backlog_2']],
  'EXECUTE claim_backlog': [['EXECUTE', 'claim_backlog_2']],
  'EXECUTE first_pages': [['EXECUTE', 'first_pages_2']],
  'EXECUTE describe_webhooks': [['EXECUTE', 'describe_few_webhooks']],
}

/** Likewise, for `logAnswers`. */
const needsOfAnswers: Needs = { 'EXECUTE keep_requests': [['EXECUTE', 'keep_requests_2']] }

const toExecute = (...names: string[]): Needs[string] => names.map((name) => ['EXECUTE', name])

const backlogFunctions = toExecute(
  'add_to_backlog',
  'advance_backlog',
  'backlog_line',
  'check_backlog',
  'fill_backlog_2',
  'first_event',
  'move_in_backlog',
  'unrouted_streams',
  'waiting_webhooks',
)

/** Forwarders now use the backlog too. Its functions run with the caller's privileges. */
const needsOfClaims: Needs = {
  'INSERT webhook_leases': [
    [all, 'backlog'],
    ['SELECT, INSERT, UPDATE', 'routed_streams'],
  ],
  'EXECUTE lease_webhooks': backlogFunctions,
  'EXECUTE move_in_backlog': backlogFunctions,
  'EXECUTE format_work': toExecute('backlog_line'),
}

/** Monitoring and the calls for tenants have new functions, which run with the caller's privileges. */
const needsOfMonitoring: Needs = {
  'SELECT backlog': [
    ['SELECT', 'routed_streams'],
    ['SELECT', 'webhook_leases'],
  ],
  'SELECT webhooks': toExecute('webhooks_of_tenants'),
  // for roles that read through pg_read_all_data, or only some columns
  'EXECUTE unread_events': toExecute('webhooks_of_tenants', 'first_event'),
  'EXECUTE stalled_webhooks': toExecute(
    'overdue_webhooks',
    'stalled_among',
    'webhooks_behind',
    'unrouted_events',
    'first_event',
  ),
}

/** Claims and flushes now call new functions, which run with the caller's privileges. */
const needsOfRecovery: Needs = {
  'EXECUTE review_leases': toExecute('grant_grace'),
  'EXECUTE write_deliveries': toExecute('plan_tries', 'lend_try', 'lend_to_next', 'lend_from_stream'),
}

/** Whoever sends or works takes part in the relay. Publishers get their part from `publishGrantStatements`. */
const needsOfRelay: Needs = {
  'EXECUTE wake_stream': toExecute('relay_wakes'),
  'INSERT messages': toExecute('leave_wake', 'relay_tick'),
  'INSERT workers': toExecute('leave_wake', 'relay_tick', 'relay_state', 'check_relay'),
}

/** So do changes of webhooks, and the flushes of failing ones. */
const needsOfAudit: Needs = {
  'EXECUTE wake_webhook': toExecute('audit_webhooks'),
  'EXECUTE wake_webhooks': toExecute('audit_webhooks'),
  'DELETE webhooks': toExecute('audit_webhooks'),
  'EXECUTE suspend_tenant': toExecute('suspend_tenant_2', 'audit_webhooks'),
  'EXECUTE write_webhooks': toExecute('report_failing'),
}

/** Parts of claims and flushes have become functions, which run with the caller's privileges. */
const needsOfPhases: Needs = {
  'EXECUTE lease_webhooks': toExecute(
    'survey_streams',
    'abandoned_webhooks',
    'choose_webhooks',
    'trail_positions',
  ),
  'EXECUTE write_webhooks': toExecute('disable_after_lead'),
}

/** Flushes take part in `webhooks.recover`, and the pages call it in place of a redrive. */
const needsOfRecover: Needs = {
  'EXECUTE write_deliveries': toExecute('follow_recoveries', 'recover_delivery'),
  'EXECUTE wake_webhook': toExecute('recover_webhook', 'recover_delivery', 'wake_stream'),
}

function grantsFor(needs: Needs, grants: readonly HeldGrant[], schema: string): string[] {
  return grants.flatMap((grant) =>
    (needs[`${grant.privilege} ${grant.name}`] ?? []).map(([privilege, name]) =>
      grantAgain({ role: grant.role, name, privilege, grantable: false }, schema),
    ),
  )
}

function granteeOf({ role }: HeldGrant): string {
  return role === null ? 'PUBLIC' : quotedName(role)
}

/** Grants for the whole schema would let a role in that was locked out, or reach routines that aren't ours. */
function namesObjects(statement: string): boolean {
  return !/^GRANT \w+ ON (SCHEMA|ALL) /.test(statement)
}

/** The statement that restores a grant after its object was dropped and created again. */
export function grantAgain(grant: HeldGrant, schema: string): string {
  const { name, privilege, grantable } = grant
  // TABLE also covers sequences
  const kind = privilege === 'EXECUTE' ? 'ROUTINE' : 'TABLE'
  return `GRANT ${privilege} ON ${kind} "${schema}".${quotedName(name)} TO ${granteeOf(grant)}${grantable ? ' WITH GRANT OPTION' : ''}`
}

/** The object may be from a migration that is still to come. */
export function ifItExists(statement: string): string {
  return `DO ${quotedText(`BEGIN ${statement}; EXCEPTION WHEN undefined_table OR undefined_function THEN NULL; END`)}`
}
