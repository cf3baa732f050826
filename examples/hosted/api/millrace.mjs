// The function that Vercel's queue calls.
import { vercelQueueHandler } from 'millrace/vercel'
import { app } from '../src/millrace.js'

export const POST = vercelQueueHandler(app)
