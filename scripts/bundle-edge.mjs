// Bundles code for workerd: like `wrangler deploy`, but in a fraction of its time.
import { build } from 'esbuild'
import { isBuiltin } from 'node:module'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('..', import.meta.url))

/**
 * Turns `require` of Node's modules into a lookup at run time, which neither a bundler nor workerd has to resolve.
 *
 * @type {import('esbuild').Plugin}
 */
const lookUpNodeModules = {
  name: 'look-up-node-modules',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^[\w:/]+$/ }, ({ path, kind }) =>
      kind === 'require-call' && isBuiltin(path) ? { path, namespace: 'builtin' } : undefined,
    )
    onLoad({ filter: /./, namespace: 'builtin' }, ({ path }) => ({
      contents: `module.exports = process.getBuiltinModule('${path}')`,
    }))
  },
}

/**
 * Does what `[alias]` does in wrangler.toml.
 *
 * @type {import('esbuild').Plugin}
 */
const leaveOutPartsOfPg = {
  name: 'leave-out-parts-of-pg',
  setup({ onResolve }) {
    onResolve({ filter: /^\.\/native$/ }, () => ({ path: `${root}workers/left-out/pg-native.cjs` }))
    onResolve({ filter: /^pgpass$/ }, () => ({ path: `${root}workers/left-out/pgpass.cjs` }))
  },
}

/** @type {import('esbuild').BuildOptions} */
export const forWorkerd = {
  format: 'esm',
  target: 'es2022',
  platform: 'neutral',
  mainFields: ['module', 'main'],
  // the conditions that wrangler uses; the package's exports depend on them
  conditions: ['workerd', 'worker', 'browser'],
  external: ['node:*', 'cloudflare:*'],
  loader: { '.json': 'json' },
  define: { 'process.env.NODE_ENV': '"production"' },
  plugins: [leaveOutPartsOfPg, lookUpNodeModules],
}

/** @param {string} entry the worker's entry file, relative to the package */
export async function bundleEdge(entry) {
  const { outputFiles } = await build({
    entryPoints: [entry],
    absWorkingDir: root,
    bundle: true,
    // tsconfig.json knows nothing of the conditions of the package's exports
    alias: {
      'millrace/edge': './src/runtime/edge/workerd-edge.ts',
      'millrace/app': './src/app/entries/workerd-app.ts',
    },
    ...forWorkerd,
    write: false,
    logLevel: 'error',
  })
  return { code: outputFiles[0].text }
}
