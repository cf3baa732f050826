import { Hono } from 'hono'
import { withMillrace } from 'millrace/cloudflare'
import { app, welcome } from '../millrace.ts'

const server = new Hono()
server.post('/signup', async (c) => c.json(await welcome.send(await c.req.json())))

export default withMillrace(app, server)
