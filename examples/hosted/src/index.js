// The entry for Vercel, which finds it by its name and its import of Hono.
import { Hono } from 'hono'
import { connectVercel } from 'millrace/vercel'
import { app } from './millrace.js'
import { routes } from './routes.js'

connectVercel(app)

export default new Hono().route('/', routes)
