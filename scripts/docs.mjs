// `npm run docs` serves the documentation site while you write; `npm run docs:build` builds it in
// docs/.vitepress/dist. The first run installs VitePress into docs/node_modules, so that `npm install` stays small.
import { spawn, spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { writeSchemaFile } from './schema-file.mjs'

const docs = fileURLToPath(new URL('../docs/', import.meta.url))
const vitepress = `${docs}node_modules/vitepress/bin/vitepress.js`

if (!existsSync(vitepress)) {
  console.log('Installing VitePress into docs/node_modules.')
  const { status } = spawnSync('npm', ['ci', '--no-audit', '--no-fund', '--loglevel=error'], {
    cwd: docs,
    stdio: 'inherit',
    shell: process.platform === 'win32',
  })
  if (status !== 0) process.exit(status ?? 1)
}

await writeSchemaFile()

const [command = 'dev', ...options] = process.argv.slice(2)
// run it in its own folder: otherwise it would put a link to Vue into node_modules
const child = spawn(process.execPath, [vitepress, command, ...options], { cwd: docs, stdio: 'inherit' })
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => child.kill(signal))
child.on('exit', (code) => process.exit(code ?? 1))
