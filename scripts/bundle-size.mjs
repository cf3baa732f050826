// Fails if a Worker, as Wrangler deploys it, is too large or doesn't start in workerd. Start-up times are only
// reported, because they depend on the machine.
import { Miniflare } from 'miniflare'
import { bundleDeployed } from './bundle-deployed.mjs'

/** @import { DeployedWorker } from './bundle-deployed.d.mts' */

/** For the Worker that wrangler.toml deploys. */
const shippedLimitKb = 300
/** What the optional endpoint for AI agents may add to it. */
const agentsLimitKb = 20
const starts = 3
const emptyWorker = 'export default { fetch: () => new Response() }'
/** /healthz needs settings, but sends no statement. */
const bindings = {
  DATABASE_URL: 'postgres://unused@database.invalid/unused',
  MILLRACE_ROOT_KEY: crypto.randomUUID(),
}

const shippedKb = await check('workers/edge.ts', shippedLimitKb)
await check('workers/edge-with-agents.ts', Math.ceil(shippedKb) + agentsLimitKb)

/**
 * @param {string} entry
 * @param {number} limitKb
 */
async function check(entry, limitKb) {
  const worker = await bundleDeployed(entry)
  console.log(`${entry}: ${worker.gzippedKb.toFixed(1)} of ${limitKb} KB, minified and gzipped`)
  console.log(`  largest parts, in KB before gzip: ${largestParts(worker)}`)
  const ownMs = await fastestStartMs(worker)
  const emptyMs = await fastestStartMs({ ...worker, code: emptyWorker })
  console.log(`  from starting workerd to the first response: ${ownMs} ms (an empty Worker: ${emptyMs} ms)`)
  if (worker.gzippedKb > limitKb) {
    console.error(`${entry} is too large.`)
    process.exitCode = 1
  }
  return worker.gzippedKb
}

/**
 * The packages and folders of src that add the most.
 *
 * @param {DeployedWorker} worker
 */
function largestParts({ inputs }) {
  const shares = new Map()
  for (const [path, { bytesInOutput }] of Object.entries(inputs)) {
    const origin =
      (/.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path) ?? /.*\/(src\/[^/]+)/.exec(path))?.[1] ?? 'other'
    shares.set(origin, (shares.get(origin) ?? 0) + bytesInOutput)
  }
  const largest = [...shares].sort((a, b) => b[1] - a[1]).slice(0, 8)
  return largest.map(([origin, bytes]) => `${origin} ${Math.round(bytes / 1024)}`).join(', ')
}

/** @param {DeployedWorker} worker */
async function fastestStartMs(worker) {
  const times = []
  while (times.length < starts) times.push(await startMs(worker))
  return Math.round(Math.min(...times))
}

/** @param {DeployedWorker} worker */
async function startMs({ code, compatibility }) {
  const startedAt = performance.now()
  const modules = [{ type: 'ESModule', path: 'worker.js', contents: code }]
  const miniflare = new Miniflare({ modules, ...compatibility, bindings, cf: false })
  try {
    const response = await miniflare.dispatchFetch('http://worker/healthz')
    const text = await response.text()
    if (!response.ok) throw new Error(`The Worker answered /healthz with ${response.status}: ${text}`)
    return performance.now() - startedAt
  } finally {
    await miniflare.dispose()
  }
}
