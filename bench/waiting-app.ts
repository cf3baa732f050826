// A worker whose handlers wait. It tells its parent when it is ready.
import { setTimeout as delay } from 'node:timers/promises'
import { defineApp } from '../src/app/entries/node-app.ts'
import { silentLog } from '../src/base/ports/system-ports.ts'

const app = defineApp({ log: silentLog })
const wait = app.job('wait', {}, ({ data }) => delay(Number(data)))

process.on('disconnect', () => process.exit())
await app.start({ jobs: [wait] })
process.send!('ready')
