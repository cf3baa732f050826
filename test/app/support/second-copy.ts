// Bundled, this is another copy of the package, as a monorepo may install one.
export { defineApp, giveUp, retryAfter } from '../../../src/app/entries/node-app.ts'
export { StopOrder } from '../../../src/base/ports/stop-order.ts'
export { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
export { rich } from '../../../src/webhooks/chat/formats.ts'
export { stepFailed } from '../../../src/work/steps/give-up.ts'
