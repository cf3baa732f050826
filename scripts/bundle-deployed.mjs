// Lets Wrangler build a Worker with the settings of wrangler.toml, without deploying it, and starts it in workerd.
import { execFile } from 'node:child_process'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, parse } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { gzipSync } from 'node:zlib'

const root = fileURLToPath(new URL('..', import.meta.url))

/** @type {typeof import('./bundle-deployed.d.mts').bundleDeployed} */
export async function bundleDeployed(entry) {
  const { experimental_readRawConfig: readConfig } = await import('wrangler')
  // the console's files are no part of the Worker's code, so they aren't built
  const {
    build: _build,
    assets: _assets,
    ...config
  } = readConfig({ config: join(root, 'wrangler.toml') }).rawConfig
  const alias = Object.fromEntries(
    Object.entries(config.alias).map(([name, file]) => [name, join(root, file)]),
  )
  return buildWorker({ ...config, alias, main: join(root, entry) })
}

/** @type {typeof import('./bundle-deployed.d.mts').buildWorker} */
export async function buildWorker(config) {
  const folder = await mkdtemp(join(tmpdir(), 'millrace-worker-'))
  try {
    await writeFile(join(folder, 'wrangler.json'), JSON.stringify(config))
    await promisify(execFile)(
      process.execPath,
      [
        join(root, 'node_modules/wrangler/bin/wrangler.js'),
        'deploy',
        '--dry-run',
        '--outdir=out',
        '--metafile=meta.json',
      ],
      // the banner looks for a newer version
      { cwd: folder, env: { ...process.env, WRANGLER_HIDE_BANNER: 'true', WRANGLER_SEND_METRICS: 'false' } },
    )
    const file = `out/${parse(config.main).name}.js`
    const code = await readFile(join(folder, file), 'utf8')
    return {
      code,
      gzippedKb: gzipSync(code).length / 1024,
      inputs: JSON.parse(await readFile(join(folder, 'meta.json'), 'utf8')).outputs[file].inputs,
      compatibility: {
        compatibilityDate: config.compatibility_date,
        compatibilityFlags: config.compatibility_flags,
      },
    }
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

/** @type {typeof import('./bundle-deployed.d.mts').startDeployed} */
export async function startDeployed({ code, compatibility }) {
  const { Miniflare } = await import('miniflare')
  // /healthz needs settings, but sends no statement
  const bindings = {
    DATABASE_URL: 'postgres://unused@database.invalid/unused',
    MILLRACE_ROOT_KEY: crypto.randomUUID(),
  }
  const modules = [{ type: 'ESModule', path: 'worker.js', contents: code }]
  const miniflare = new Miniflare({ modules, ...compatibility, bindings, cf: false })
  try {
    const response = await miniflare.dispatchFetch('http://worker/healthz')
    const text = await response.text()
    if (!response.ok) throw new Error(`The Worker answered /healthz with ${response.status}: ${text}`)
    return miniflare
  } catch (error) {
    await miniflare.dispose()
    throw error
  }
}
