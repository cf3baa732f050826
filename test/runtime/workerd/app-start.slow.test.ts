import { Miniflare } from 'miniflare'
import { expect, it, onTestFinished } from 'vitest'
import { bundleEdge } from '../../../scripts/bundle-edge.mjs'

// For a stack trace that includes the top level, workerd parses the whole Worker again, also if the error is caught.
it("an app creates no error during a Worker's start, and refuses a job for each request", async () => {
  const { code } = await bundleEdge('test/runtime/workerd/support/starting-app.ts')
  const miniflare = new Miniflare({
    modules: [{ type: 'ESModule', path: 'worker.js', contents: code }],
    compatibilityDate: '2026-04-01',
    compatibilityFlags: ['nodejs_compat'],
    cf: false,
  })
  onTestFinished(() => miniflare.dispose())

  const response = await miniflare.dispatchFetch('https://shop.example/errors')

  expect(await response.json()).toEqual([])
  const declare = async () => (await miniflare.dispatchFetch('https://shop.example/export')).json()
  expect([await declare(), await declare()]).toEqual(['export', expect.stringContaining('Declare it once')])
})
