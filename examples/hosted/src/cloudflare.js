import { Hono } from 'hono'
import { durableObject, withMillrace } from 'millrace/cloudflare'
import { app } from './millrace.js'
import { refuseStrangers, routes } from './routes.js'

export class MillraceObject extends durableObject(app) {}

const worker = withMillrace(app, routes)
// in front of it, because it answers /millrace before the routes see a request
const { fetch } = new Hono()
  .use('/millrace/*', refuseStrangers)
  .all('*', (c) => worker.fetch(c.req.raw, c.env, c.executionCtx))

export default { ...worker, fetch }
