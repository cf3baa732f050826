import { builtinModules } from 'node:module'
import { build } from 'esbuild'
import { Miniflare } from 'miniflare'
import { expect, it, onTestFinished } from 'vitest'
import { forWorkerd } from '../../../scripts/bundle-edge.mjs'

it('in workerd, testApp says that it needs Node', async () => {
  const { outputFiles } = await build({
    ...forWorkerd,
    entryPoints: [`${import.meta.dirname}/support/test-app-worker.ts`],
    alias: { 'millrace/app': './src/app/entries/workerd-app.ts' },
    // PGlite imports Node's modules without `node:`
    external: [...forWorkerd.external!, ...builtinModules],
    bundle: true,
    write: false,
  })
  const worker = new Miniflare({
    modules: [{ type: 'ESModule', path: 'worker.js', contents: outputFiles[0]!.text }],
    compatibilityDate: '2026-04-01',
    compatibilityFlags: ['nodejs_compat'],
    cf: false,
  })
  onTestFinished(() => worker.dispose())
  expect(await (await worker.dispatchFetch('http://shop.test/')).json()).toEqual({
    code: 'INVALID_SETTING',
    message: expect.stringMatching(/needs Node.*without Cloudflare's plugin/),
  })
})
