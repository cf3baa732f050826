import { sql, type SQL } from 'drizzle-orm'
import type { Matches } from '../../../base/api/matches.ts'
import { bigintArray, textArray } from '../../../postgres/db/array-literal.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { queryJson, runQuery } from '../../../postgres/db/run.ts'
import { assertLabel } from '../../../base/names/labels.ts'
import { findByKey, joinFound } from '../../../events/streams/find-by-key.ts'
import { pastedText } from '../../../events/streams/key-search.ts'
import { messageIds, offsetsIn } from '../../../webhooks/signing/message-id.ts'
import { reference } from '../job-lists/run-details.ts'

/** How many tenants and streams are searched. A tenant's exact name is always found. */
const maxRows = 100_000
const maxTenants = 20
/** How many tenants' events are searched if a name fits several. */
const maxGuesses = 3
/** How many words of a text can be a tenant's name. */
const maxNameWords = 12

/** A tenant that the first words of a text may mean. */
interface Guess {
  name: string
  description: string | null
  /** The text without those words. */
  rest: string
  /** 0: they are its id; 1: its id or description, in any case; 2: the start of either. */
  distance: number
}

/**
 * Finds what a question to support starts from. At most five statements, and one for each guess at a tenant.
 *
 * @throws INVALID_INPUT
 */
export async function findMatches(db: Db, typed: string): Promise<Matches> {
  const text = pastedText(typed).trim()
  const byKey = { key: text, tenant: null, events: [], cappedStreams: [] }
  if (text === '') return { tenants: [], events: [], messages: [], webhooks: [], runs: [], byKey }
  assertLabel(text, 'q', 256)
  const [row] = await runQuery<{ installation: string; guesses: string; found: string }>(
    db,
    sql`select i.id::text as installation, (${guessTenants(db, text)})::text as guesses, json_build_object(
        'tenants', (select coalesce(json_agg(t), '[]') from (${tenantsLike(db, text)}) t),
        'messages', (${messagesWithId(db, text)}),
        'runs', (${runsWith(db, text)}),
        'webhooks', (select coalesce(json_agg(w), '[]') from (
          select w.id, w.url, w.tenant from ${db.tables.webhooks} w where w.id = ${text}::text) w))::text as found
      from ${db.tables.installation} i`,
  )
  const found = JSON.parse(row!.found) as Omit<Matches, 'events' | 'byKey'>
  const { installation, guesses } = row!
  const events = await eventsWithId(db, text, installation)
  // nobody means a key by one of Millrace's own ids
  if (events.length + found.messages.length + found.webhooks.length > 0) return { ...found, events, byKey }
  const asTyped = await findEvents(db, text, JSON.parse(guesses) as Guess[])
  const keyed = asTyped.byKey.events.length > 0 ? asTyped : ((await findWithNameLast(db, text)) ?? asTyped)
  const others = keyed.tenants.filter(({ name }) => !found.tenants.some((one) => one.name === name))
  return { ...found, tenants: [...found.tenants, ...others].slice(0, maxTenants), events, byKey: keyed.byKey }
}

/** Reads `1042 Acme Ltd.` as `Acme Ltd. 1042`. It is only a second try, because a tenant's id can be a number too. */
async function findWithNameLast(
  db: Db,
  text: string,
): Promise<Pick<Matches, 'byKey' | 'tenants'> | undefined> {
  const [, key, name] = /^(\D*\d\S*)\s+(.+)$/.exec(text) ?? []
  if (name === undefined) return undefined
  const turned = `${name} ${key}`
  const guesses = await queryJson<Guess[]>(db, sql`select (${guessTenants(db, turned)})::text as guesses`)
  if (guesses.length === 0) return undefined
  const found = await findEvents(db, turned, guesses)
  return found.byKey.events.length > 0 ? found : undefined
}

/** A guess only adds to the search of all events, or a customer named "Order Desk" would hide everybody's `order 1042`. */
async function findEvents(
  db: Db,
  text: string,
  guesses: Guess[],
): Promise<Pick<Matches, 'byKey' | 'tenants'>> {
  const [best, second] = guesses
  if (
    best !== undefined &&
    best.distance < 2 &&
    (best.distance !== second?.distance || best.rest !== second.rest)
  )
    return { byKey: await findByKey(db, best.rest, best.name), tenants: [] }
  const results = [await findByKey(db, text, null)]
  const tried = guesses.slice(0, maxGuesses)
  for (const { name, rest } of tried) results.push(await findByKey(db, rest, name, tried.length))
  const byKey = joinFound(results)
  const isOpen = guesses.length > maxGuesses || byKey.cappedStreams.length > 0
  return { byKey, tenants: isOpen ? guesses.map(({ name, description }) => ({ name, description })) : [] }
}

/** The ways to read the first words as a name, with and without the punctuation after them. Each `words` begins the next. */
function splitsOf(text: string): { words: string; rest: string }[] {
  const gaps = [...text.matchAll(/(?<=\S)\s+(?=\S)/g)].slice(0, maxNameWords)
  return gaps.flatMap(({ index }) => {
    const [words, rest] = [text.slice(0, index), text.slice(index).trim()]
    const bare = words.replace(/(?<=[^\p{P}\s])\p{P}+$/u, '')
    return [...new Set([bare, words])].map((one) => ({ words: one, rest }))
  })
}

/** Selects a JSON list of {@link Guess}es, the best first. */
function guessTenants(db: Db, text: string): SQL {
  // the text itself is tried too, because a name can have a bracket or a no-break space
  const unquoted = text.replace(/^["'\p{Ps}\p{Pi}]+/u, '').replace(/\s+/g, ' ')
  const readings = [...new Set([text, unquoted])].map(splitsOf).filter((splits) => splits.length > 0)
  if (readings.length === 0) return sql`select '[]'::json`
  const guesses = readings.map((splits) => guessesFor(db, splits))
  return sql`select coalesce(json_agg(g), '[]') from (select * from (
      select distinct on (g.name) g.* from (${sql.join(guesses, sql` union all `)}) g order by g.name, length(g.rest), g.distance
    ) g order by length(g.rest), g.distance, g.name limit ${maxTenants}::integer) g`
}

/** Reads each tenant once, and stops at the first word that doesn't fit. A join would compare each tenant with each split. */
function guessesFor(db: Db, splits: ReturnType<typeof splitsOf>): SQL {
  // without `select`, Postgres would parse the arrays again for each tenant
  const listOf = (field: 'words' | 'rest'): SQL =>
    sql`(select ${textArray(splits.map((split) => split[field]))})`
  const [starts, rests] = [listOf('words'), listOf('rest')]
  const smallStarts = sql`array(select lower(unnest(${starts})))`
  const misfits = splits.map(
    ({ words }, at) => sql`when (starts_with(t.small_name, lower(${words}::text))
      or starts_with(t.small_description, lower(${words}::text))) is not true then ${at}::integer`,
  )
  const small = (column: SQL): SQL => sql`lower(left(${column}, ${splits.at(-1)!.words.length + 1}::integer))`
  return sql`select e.tenant as name, null as description, s.rest, (e.tenant <> s.words)::integer as distance
    from (select unnest(${starts}) as words, unnest(${rests}) as rest) s,
      unnest(array[s.words, lower(s.words)]) as n (name), lateral (${tenantOfEvents(db, sql`n.name`)}) e
    union all (select * from (
      select t.name, t.description, (${rests})[t.fits] as rest,
        case when (${smallStarts})[t.fits] in (t.small_name, t.small_description) then 1 else 2 end as distance
      from (select t.*, case ${sql.join(misfits, sql` `)} else ${splits.length}::integer end as fits from (
        select t.name, t.description, ${small(sql`t.name`)} as small_name, ${small(sql`t.description`)} as small_description
        from ${db.tables.tenants} t limit ${maxRows}::integer) t offset 0) t
      where t.fits > 0
    ) g order by length(g.rest), g.distance, g.name limit ${maxTenants}::integer)`
}

/** Selects the name if an event has this tenant. */
function tenantOfEvents(db: Db, name: SQL): SQL {
  return sql`select e.tenant from ${db.tables.events} e where e.tenant between ${name} and ${name} order by e.tenant limit 1`
}

/** A tenant that only has events may have no row here. */
function tenantsLike(db: Db, text: string): SQL {
  const { tenants } = db.tables
  const contains = [...new Set([text, text.replace(/\s+/g, ' ')])].map(
    (spelling) => sql`strpos(lower(concat(t.name, chr(10), t.description)), lower(${spelling}::text)) > 0`,
  )
  return sql`select t.name, max(t.description) as description from (
      select t.name, t.description from ${tenants} t where t.name = ${text}::text
      union all select e.tenant, null from unnest(array[${text}::text, lower(${text}::text)]) as n (name),
        lateral (${tenantOfEvents(db, sql`n.name`)}) e
      union all (select t.name, t.description from (select * from ${tenants} limit ${maxRows}::integer) t
        where ${sql.join(contains, sql` or `)} limit ${maxTenants}::integer)
    ) t group by t.name order by t.name <> ${text}::text, t.name limit ${maxTenants}::integer`
}

function runsWith(db: Db, text: string): SQL {
  const { jobs, runs } = db.tables
  return sql`select coalesce(json_agg(f.run), '[]') from (
      select ${reference(db, sql`c.id`)} as run from (
        select ${/^\d{1,15}$/.test(text) ? text : null}::bigint as id
        union select (
          select r.id from ${runs} r where r.queue_id = j.queue_id and r.dedupe_key between ${text}::text and ${text}::text
          order by r.dedupe_key desc, r.id desc limit 1) from ${jobs} j) c offset 0) f
    where f.run is not null`
}

/** The `webhook-id` of a message has the time when it was sent, and its id. */
function messagesWithId({ tables: { queues, messages, deadLetters } }: Db, text: string): SQL {
  const [, sentMs = null, id = null] = /^msg_(\d{1,15})_(\d{1,15})$/.exec(text) ?? []
  return sql`select coalesce(json_agg(json_build_object('queue', q.name, 'id', m.id, 'state', m.state)), '[]') from (
      select m.id, m.queue_id, m.sent_at, m.state from ${messages} m where m.id = ${id}::bigint
      union all select l.id, l.queue_id, l.sent_at, 'dead' from ${deadLetters} l where l.id = ${id}::bigint
    ) m join ${queues} q on q.id = m.queue_id
    where floor(extract(epoch from m.sent_at) * 1000::numeric)::bigint = ${sentMs}::bigint`
}

async function eventsWithId(db: Db, id: string, installation: string): Promise<Matches['events']> {
  const offsets = offsetsIn(id, installation)
  if (offsets.length === 0) return []
  const rows = await runQuery<{ event: string }>(
    db,
    sql`select to_json(e)::text as event from (select * from ${db.tables.streams} limit ${maxRows}::integer) s
      cross join lateral (
        select s.name as stream, e."offset", e.type, e.tenant,
          (extract(epoch from e.published_at) * 1000000::numeric)::bigint as "publishedUs"
        from ${db.tables.events} e where e.stream_id = s.id and e."offset" = any (${bigintArray(offsets)}) offset 0) e`,
  )
  const idOf = messageIds(installation)
  return (
    rows
      .map(({ event }) => JSON.parse(event) as Matches['events'][number] & { publishedUs: number })
      // in today's form or that of format 1; an agent's id has one more part
      .filter((event) => [idOf(event), idOf(event, Infinity)].some((own) => `${id}_`.startsWith(`${own}_`)))
      .map(({ stream, offset, type, tenant }) => ({ stream, offset, type, tenant }))
  )
}
