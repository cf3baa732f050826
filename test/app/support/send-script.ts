// Sends a job without closing the app.
import { defineApp } from '../../../src/app/entries/node-app.ts'

const app = defineApp()
const stream = app.stream('script')
await app.job('script', {}, () => process.stdout.write('ran')).send()
await stream.info()
// it only fires while something else keeps the process alive; a pool would, for ten seconds
setTimeout(() => process.stdout.write('still alive'), 9_000).unref()
