// `npm run population`: delivers to generated endpoints or to named scenes, and prints their figures and faults.
import { parseArgs } from 'node:util'
import pg from 'pg'
import { anySeed } from '../../../support/random.ts'
import { startThrowawayPostgres } from '../../../support/throwaway-postgres.ts'
import { generateEndpoint, type Endpoint } from './generate.ts'
import { figuresOf, totalsOf, type History } from './history.ts'
import { faultsOf } from './judge.ts'
import { play } from './play.ts'
import { loadRelease } from './release-code.ts'
import { scenes } from './scenes.ts'
import { second } from './troubles.ts'
import { groupsOf, ways, type Way } from './ways.ts'
import { withKey } from '../../../support/encryption.ts'

// as in vitest.config.ts
Object.assign(process.env, withKey)

const usage = `Usage: npm run population -- [OPTION…] [ENDPOINT…]
       npm run population -- --scenes [OPTION…] [NAME…]
  ENDPOINT          a number: plays only this endpoint, alone
  --together        plays each ENDPOINT with its neighbours, as a whole run does
  --seed SEED       default: a new one
  --size N          how many endpoints. Default: 200. Without --way, drains get a tenth as many
  --way WAY         forwarder or drains. Default: both, and a forwarder for scenes and single endpoints
  --release COMMIT  plays the code of this commit. Default: the working tree
  --all             prints a line for each endpoint, with tabs between its figures
  --requests        also prints each endpoint's requests, in order
  --scenes          plays the scenes whose names begin with a NAME. Default: all but "totals"
Scenes: ${Object.keys(scenes).join(', ')}`

const [flag, text] = [{ type: 'boolean', default: false }, { type: 'string' }] as const
const { values, positionals } = parseArgs({
  options: {
    all: flag,
    together: flag,
    requests: flag,
    scenes: flag,
    help: flag,
    seed: text,
    size: text,
    way: text,
    release: text,
  },
  allowPositionals: true,
})
const { seed = anySeed(), size = '200' } = values
const isKnown = (name: string): boolean =>
  values.scenes ? Object.keys(scenes).some((scene) => scene.startsWith(name)) : /^\d+$/.test(name)
const isValid = positionals.every(isKnown) && Number(size) > 0 && (values.way ?? 'drains') in ways
if (values.help || !isValid) {
  console.log(usage)
  process.exit(isValid ? 0 : 2)
}
const chosenWay = (values.way ?? 'forwarder') as Way

const code = await loadRelease(values.release)
const server = await startThrowawayPostgres({ io_method: 'sync' })
const admin = new pg.Client(server.url)
await admin.connect()
const urlOf = (name: string): string => new URL(name, server.url).href

/** Plays each group in a new database, because jitter depends on offsets. */
async function playAll(way: Way, groups: Endpoint[][]): Promise<History[]> {
  const histories: History[] = []
  for (const endpoints of groups) {
    await admin.query('create database played template migrated')
    const database = await code.driveDatabase(urlOf('played'))
    const platform = new code.DrivenPlatform(
      code.takesList ? ([database] as never) : database,
      ways[way].options,
    )
    const played = await play(platform, endpoints)
    await platform.close()
    await database.close()
    await admin.query('drop database played with (force)')
    for (const history of played) print(way, history)
    histories.push(...played)
  }
  return histories
}

function print(way: Way, history: History): void {
  const { name, title, troubles } = history.endpoint
  const isSingle = !values.scenes && positionals.length > 0
  if (isSingle && !positionals.includes(name)) return
  if (values.requests) printRequests(history)
  const figures = Object.entries(figuresOf(history)).map((figure) => figure.join('='))
  const kinds = troubles.map(({ kind }) => kind).join(' + ')
  if (values.all || isSingle) console.log([way, name, kinds, ...figures, title].join('\t'))
  for (const fault of faultsOf(way, history)) {
    console.log(`FAULT ${way} ${name}: ${fault} (${title})`)
    process.exitCode = 1
  }
}

function printRequests({ endpoint, exchanges }: History): void {
  console.log(['sent s', 'took ms', 'event', 'key', 'published s', 'try', 'response'].join('\t'))
  for (const { event, count, begun, ended, response } of exchanges) {
    const { at, key } = endpoint.events[event]!
    const status = response.isUnreached ? 'no connection' : (response.status ?? 200) || 'none'
    const headers = Object.entries(response.headers ?? {}).map((header) => header.join(': '))
    console.log(
      [begun / second, ended - begun, event, key, at / second, count, status, ...headers].join('\t'),
    )
  }
}

function chosenGroups(way: Way): Endpoint[][] {
  if (positionals.length === 0)
    return groupsOf(way, seed, Math.ceil(Number(size) / (way === chosenWay ? 1 : 10)))
  const numbers = positionals.map(Number)
  if (!values.together) return numbers.map((number) => [generateEndpoint(seed, number)])
  const { together } = ways[way]
  const groups = groupsOf(way, seed, together * Math.ceil((Math.max(...numbers) + 1) / together))
  return groups.filter((group) => group.some(({ name }) => positionals.includes(name)))
}

async function playPopulation(): Promise<void> {
  console.log(`seed ${seed}`)
  const isOneWay = values.way !== undefined || positionals.length > 0
  for (const way of isOneWay ? [chosenWay] : (Object.keys(ways) as Way[])) {
    const histories = await playAll(way, chosenGroups(way))
    const faulty = histories.filter((history) => faultsOf(way, history).length > 0)
    console.log(`TOTAL ${way}: ${histories.length} endpoints, ${faulty.length} with faults`)
    for (const [name, figure] of Object.entries(totalsOf(histories)))
      console.log(`TOTAL ${way}: ${name}: ${figure}`)
  }
}

async function playScenes(): Promise<void> {
  const isChosen = (name: string): boolean =>
    positionals.length === 0 ? name !== 'totals' : positionals.some((start) => name.startsWith(start))
  for (const [name, { groups, goals }] of Object.entries(scenes).filter(([one]) => isChosen(one))) {
    const histories = await playAll(chosenWay, groups())
    for (const goal of goals) {
      const figure = goal.measure(histories)
      if (figure > goal.most) process.exitCode = 1
      console.log(
        `${figure > goal.most ? 'MISS' : 'ok  '} ${name}: ${goal.name} ${figure}, to reach ${goal.most}`,
      )
    }
  }
}

try {
  await admin.query('create database migrated')
  await code.migratedTemplate.prepare(urlOf('migrated'))
  await (values.scenes ? playScenes() : playPopulation())
} finally {
  await admin.end()
  await server.close()
}
