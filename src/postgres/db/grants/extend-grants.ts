import { namesOf, type MigrationFile } from '../migrate/migration-file.ts'
import { objectsOf } from '../migrate/objects.ts'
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

/** The former name of each function that runs as its owner and was renamed. A grant on the old one stands for the new one. */
const formerNames: Record<string, string> = { trim_stream: 'trim_events' }

/** Tells from their grants what the roles are for. */
export function grantedRoles(grants: readonly HeldGrant[]): GrantedRole[] {
  const names = new Set(grants.flatMap(({ role }) => role ?? []))
  return Array.from(names, (name) => ({ name, kind: kindOf(grants.filter(({ role }) => role === name)) }))
}

function kindOf(own: readonly HeldGrant[]): GrantedRole['kind'] {
  const held = new Set(own.map(({ privilege, name }) => `${privilege} ${formerNames[name] ?? name}`))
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

/** What a schema had before an upgrade. */
export interface BeforeUpgrade {
  grants: readonly HeldGrant[]
  /** The names of its routines, without those that the upgrade drops: one that comes back has lost its grants. */
  routines: readonly string[]
}

/**
 * The statements that keep roles working after a migration. They belong in its transaction, because processes that are
 * running use its functions as soon as it commits.
 *
 * @param applied the migrations of that transaction
 * @param files all migrations
 */
export function extendGrants(
  { grants, routines: existing }: BeforeUpgrade,
  schema: string,
  applied: readonly MigrationFile[],
  files: readonly MigrationFile[],
): string[] {
  const routines = objectsOf(applied).flatMap(({ kind, name }) =>
    kind === 'function' || kind === 'procedure' ? name : [],
  )
  const added = routines.filter((name) => !existing.includes(name))
  const names = applied.flatMap(namesOf)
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
    ...grantsOfNew(added, grants, schema, files),
    ...added.flatMap((name) => grantsOfRenamed(name, grants, schema)),
    ...names.flatMap((name) => grantsFor(needsOf[name] ?? {}, grants, schema)),
    ...names.flatMap((name) => (columnNeedsOf[name] ?? []).map((need) => grantForColumn(schema, need))),
  ].map(ifItExists)
}

/**
 * Default privileges may close new routines, which would break the old ones that call them. So whoever has a grant on one of our
 * tables or routines gets them, also PUBLIC. That allows nothing new, because they run with their caller's privileges. Those that
 * run as their owner are left out, and so are those that a migration closes, even a later one.
 */
function grantsOfNew(
  routines: readonly string[],
  grants: readonly HeldGrant[],
  schema: string,
  files: readonly MigrationFile[],
): string[] {
  if (routines.length === 0 || grants.length === 0) return []
  const closed = files.flatMap(({ sql }) => sql.match(/^ *REVOKE .*/gm) ?? []).join()
  const open = routines.filter((name) => !closed.includes(`"${name}"`))
  const ours = new Set(objectsOf(files).flatMap(({ kind, name }) => (kind === 'view' ? [] : name)))
  return Array.from(
    new Set(grants.filter(({ name }) => ours.has(name)).map(granteeOf)),
    (to) => `EXECUTE (
      SELECT coalesce('GRANT EXECUTE ON ROUTINE '::text || pg_catalog.string_agg(p.oid::regprocedure::text, ', '::text)
          || ${quotedText(` TO ${to}`)}::text, '')
        FROM pg_catalog.pg_proc p
        WHERE p.pronamespace = '"${schema}"'::regnamespace::oid AND p.proname = ANY ('{${open.join()}}'::name[])
          AND NOT p.prosecdef AND NOT pg_catalog.has_function_privilege('public'::name, p.oid, 'EXECUTE'::text))`,
  )
}

/** PUBLIC only has such a grant after a restore without privileges, and `migrate` takes that away. */
function grantsOfRenamed(name: string, grants: readonly HeldGrant[], schema: string): string[] {
  return grants
    .filter((grant) => grant.name === formerNames[name] && grant.role !== null)
    .map((grant) => grantAgain({ ...grant, name }, schema))
}

/** A privilege on one column, and what its holders now need too. */
type ColumnNeed = [privilege: string, table: string, column: string, needed: string, on: string]

const settledColumns = 'SELECT (tenant, "offset", lease_until)'

/** Old calls now use new columns and tables, which a role with only some columns of a table would lack. */
const columnNeedsOf: Record<string, ColumnNeed[]> = {
  '0082_shared_commits': [['SELECT', 'streams', 'id', 'SELECT (starts_after)', 'streams']],
  '0086_endpoints_pauses_and_takeovers': [['SELECT', 'webhooks', 'id', 'SELECT (takeovers)', 'webhooks']],
  '0096_resends_and_history': [['SELECT', 'webhooks', 'id', 'SELECT (resend)', 'webhooks']],
  '0097_older_grants': [
    ['SELECT', 'webhooks', 'url', 'SELECT', 'webhook_changes'],
    ['UPDATE', 'webhooks', 'offset', 'UPDATE (resend)', 'webhooks'],
    ['UPDATE', 'webhooks', 'slowed_until', 'UPDATE (slowdown_ends_at, slowed_since)', 'webhooks'],
  ],
  '0099_keys_name_streams': [
    ['SELECT', 'api_keys', 'scopes', 'SELECT (streams, revision)', 'api_keys'],
    ['INSERT', 'api_keys', 'scopes', 'INSERT (streams, revision)', 'api_keys'],
  ],
  '0111_today_only': [
    ['SELECT', 'installation', 'environment', 'SELECT (id)', 'installation'],
    ['SELECT', 'installation', 'environment', 'SELECT', 'ancestry'],
    ['SELECT', 'webhooks', 'id', 'SELECT', 'set_aside'],
    ['SELECT', 'deliveries', 'state', 'SELECT (webhook_id, "offset", is_owed)', 'saved_deliveries'],
  ],
  '0115_settle_webhook': [
    ['UPDATE', 'webhooks', 'due_at', `${settledColumns}, UPDATE (saturated)`, 'webhooks'],
    ['UPDATE', 'webhooks', 'saturated', `${settledColumns}, UPDATE (due_at)`, 'webhooks'],
  ],
  '0103_keep_unread_by_default': [
    ['SELECT', 'streams', 'keep_unread', 'SELECT (drops_unread)', 'streams'],
    ['INSERT', 'streams', 'keep_unread', 'INSERT (drops_unread)', 'streams'],
    ['UPDATE', 'streams', 'keep_unread', 'UPDATE (drops_unread)', 'streams'],
    ['SELECT', 'reader_states', 'missed', 'SELECT (hold_reported_at)', 'reader_states'],
  ],
  '0106_lose_nothing': [
    ['SELECT', 'offsets', 'offset', 'SELECT (seek_id)', 'offsets'],
    ['UPDATE', 'offsets', 'offset', 'UPDATE (seek_id)', 'offsets'],
  ],
  '0107_receipts': [
    ['SELECT', 'webhooks', 'id', 'SELECT (stream_id)', 'webhooks'],
    ['SELECT', 'webhooks', 'url', 'SELECT', 'former_urls'],
    ['UPDATE', 'webhooks', 'url', 'INSERT', 'former_urls'],
  ],
}

function grantForColumn(schema: string, [privilege, table, column, needed, on]: ColumnNeed): string {
  return `EXECUTE (
    SELECT coalesce(${quotedText(`GRANT ${needed} ON "${schema}"."${on}" TO `)}::text || pg_catalog.string_agg(
        CASE WHEN g.grantee = 0::oid THEN 'PUBLIC' ELSE g.grantee::regrole::text END, ', '::text), '')
      FROM pg_catalog.pg_attribute a CROSS JOIN LATERAL pg_catalog.aclexplode(a.attacl) g
      WHERE a.attrelid = ${quotedText(`"${schema}"."${table}"`)}::regclass::oid AND a.attname = '${column}'::name
        AND g.privilege_type = '${privilege}'::text)`
}

/** For each privilege on an object, what its holders now need too: tables or functions, and the privileges on them. */
type Needs = Record<string, Record<string, string>>

const all = 'SELECT, INSERT, UPDATE, DELETE'

/**
 * What a role's work needs after a migration, where no rule can say who should have it: tables, functions that run as their
 * owner, and old functions with a new caller.
 */
const needsOf: Record<string, Needs> = {
  '0067_readers': {
    'SELECT offsets': { reader_states: 'SELECT' },
    'SELECT webhooks': { reader_states: 'SELECT' },
  },
  '0068_clean_up': {
    'INSERT deliveries': { failed_events: all },
    'DELETE deliveries': { scans: 'SELECT, UPDATE', reader_states: 'SELECT, UPDATE, DELETE' },
    'DELETE runs': { dedupe_tenants: all },
    'SELECT horizon_marks': { held_ranges: 'SELECT' },
    'EXECUTE trim_events': { expire_events: 'EXECUTE' },
  },
  '0073_copies_and_erased_events': {
    'SELECT installation': { ancestry: 'SELECT' },
    'INSERT installation': { ancestry: 'INSERT' },
    'UPDATE installation': { ancestry: all },
    'DELETE installation': { ancestry: 'SELECT, DELETE' },
    'TRUNCATE installation': { ancestry: 'SELECT, DELETE, TRUNCATE' },
    'INSERT runs': { run_events: 'SELECT, INSERT' },
    'DELETE runs': { run_events: 'SELECT, INSERT' },
    'INSERT job_alerts': { failed_events: 'SELECT, INSERT, UPDATE' },
  },
  '0078_costs_follow_the_work': {
    'INSERT webhook_leases': { backlog: all, routed_streams: 'SELECT, INSERT, UPDATE' },
    'SELECT backlog': { routed_streams: 'SELECT', webhook_leases: 'SELECT' },
    'EXECUTE lease_webhooks': { move_in_backlog: 'EXECUTE' },
  },
  '0082_shared_commits': {
    'INSERT messages': { leave_wake: 'EXECUTE', relay_tick: 'EXECUTE' },
    'INSERT workers': {
      leave_wake: 'EXECUTE',
      relay_tick: 'EXECUTE',
      relay_state: 'EXECUTE',
      check_relay: 'EXECUTE',
    },
  },
  '0087_recover_webhooks': { 'EXECUTE wake_webhook': { wake_stream: 'EXECUTE' } },
  '0088_small_claim': { 'INSERT webhook_leases': { has_old_snapshot: 'EXECUTE' } },
  '0093_three_rules': {
    'EXECUTE flush_outcomes': { give_up_delivery: 'EXECUTE', first_event: 'EXECUTE' },
    'INSERT successes': { successes: 'SELECT' },
  },
  '0094_set_aside': {
    'SELECT webhooks': { set_aside: 'SELECT' },
    'SELECT messages': { set_aside: 'SELECT' },
    'UPDATE webhooks': { set_aside: all },
    'UPDATE messages': { set_aside: all },
    'EXECUTE publish_event': { publish_on_commit: 'EXECUTE' },
  },
  '0096_resends_and_history': {
    'SELECT webhooks': { webhook_changes: 'SELECT' },
    'UPDATE webhooks': { webhook_changes: 'INSERT' },
    'SELECT deliveries': { saved_deliveries: 'SELECT' },
    'UPDATE deliveries': { saved_deliveries: all },
    'DELETE deliveries': { saved_deliveries: all },
    'EXECUTE seek_deliveries': {
      with_answer: 'EXECUTE',
      selects_event: 'EXECUTE',
      recover_delivery: 'EXECUTE',
    },
  },
  '0100_named_databases_and_watches': { 'SELECT installation': { database_identity: 'EXECUTE' } },
  // the functions before this migration do without these, so a role that was set up later may lack them
  '0111_today_only': {
    'SELECT installation': { ancestry: 'SELECT' },
    'SELECT webhooks': { set_aside: 'SELECT' },
    'SELECT messages': { set_aside: 'SELECT' },
    'UPDATE webhooks': { set_aside: all },
    'UPDATE messages': { set_aside: all },
    'SELECT deliveries': { saved_deliveries: 'SELECT' },
    'UPDATE deliveries': { saved_deliveries: all },
    'DELETE deliveries': { saved_deliveries: all },
    'INSERT workers': { relay_state: 'EXECUTE' },
  },
  // these rows are now locked before they are deleted, which needs UPDATE on some column
  '0112_lock_order': {
    'DELETE dedupe_keys': { dedupe_keys: 'UPDATE (unless_failed)' },
    'DELETE paces': { paces: 'UPDATE (next_at)' },
  },
  '0115_settle_webhook': { 'EXECUTE wake_webhook': { events_after: 'EXECUTE' } },
  '0106_lose_nothing': { 'INSERT horizon_marks': { workers: 'SELECT', deployments: 'SELECT' } },
  // `event_receipts` shows URLs, so a grant on `event_deliveries` doesn't stand for it
  '0107_receipts': {
    'INSERT attempts': { delivery_receipts: all },
    'SELECT successes': { delivery_receipts: 'SELECT', events: 'SELECT (stream_id, "offset")' },
    'SELECT attempts': { delivery_receipts: 'SELECT' },
    'SELECT webhooks': { former_urls: 'SELECT' },
    'UPDATE webhooks': { former_urls: 'INSERT' },
    // whoever has this runs the daily scans, even if it only gets `scans` in the same upgrade
    'DELETE deliveries': { delivery_receipts: 'SELECT, UPDATE, DELETE', former_urls: 'UPDATE, DELETE' },
  },
}

function grantsFor(needs: Needs, grants: readonly HeldGrant[], schema: string): string[] {
  return grants.flatMap((grant) =>
    Object.entries(needs[`${grant.privilege} ${grant.name}`] ?? {}).map(([name, privilege]) =>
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
