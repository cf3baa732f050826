import { fileURLToPath } from 'node:url'
import { Hono } from 'hono'
import { defineConfig, type Plugin } from 'vite'
import { pageHeaders } from '../src/runtime/node/console/page-headers.ts'

const here = (path: string): string => fileURLToPath(new URL(path, import.meta.url))

/** Cloudflare serves the files by itself, and reads from `_headers` what goes with them. */
const headersFile: Plugin = {
  name: 'headers-file',
  async generateBundle() {
    const app = new Hono().use(pageHeaders).get('/', (c) => c.body(null))
    const { headers } = await app.request('/')
    const lines = Array.from(headers, ([name, value]) => `  ${name}: ${value}\n`)
    this.emitFile({ type: 'asset', fileName: '_headers', source: `/*\n${lines.join('')}` })
  },
}

export default defineConfig({
  plugins: [headersFile],
  experimental: {
    // an app can serve the portal below a path of its own; the console has addresses of any depth
    renderBuiltUrl(file, { hostId, hostType }) {
      if (hostType !== 'html') return { relative: true }
      return hostId === 'portal.html' ? `./${file}` : undefined
    },
  },
  root: here('.'),
  resolve: {
    alias: {
      'millrace/client': here('../src/client/client.ts'),
      'millrace/errors': here('../src/base/errors/errors-entry.ts'),
      'millrace/webhooks': here('../src/webhooks/signing/receive.ts'),
    },
  },
  build: {
    outDir: here('../dist/console'),
    emptyOutDir: true,
    target: 'es2022',
    // the content security policy takes files, and nothing that is written into another one
    assetsInlineLimit: 0,
    modulePreload: { polyfill: false },
    reportCompressedSize: false,
    manifest: true,
    rolldownOptions: {
      // the operators' console, and the portal of one customer
      input: [here('index.html'), here('portal.html')],
      // a portal's first page needs all of these small files, and they compress better as one
      output: {
        codeSplitting: {
          groups: [
            {
              name: 'queries',
              test: /react-query.*use(Infinite)?Query\.js$|query-core.*queryClient\.js$|react-dom.index\.js$/,
            },
            {
              name: 'words',
              test: /preload-helper|src.parts.((health|request)-words|causes|connection|format|from-server|is-late|last-attempts|local-span|status|still-true|webhook-formats|when)\.tsx?$/,
            },
          ],
        },
      },
      // "use client" means nothing to a page without a server of its own
      onLog: (level, log, handle) => {
        if (log.code !== 'MODULE_LEVEL_DIRECTIVE') handle(level, log)
      },
    },
  },
  // `npx vite console` beside `npm start`: the API is the running server's
  server: { proxy: { '/v1': 'http://localhost:8787', '/readyz': 'http://localhost:8787' } },
})
