import { vercelQueueHandler } from 'millrace/next'
import { app } from '@/lib/millrace'

export const maxDuration = 300
export const POST = vercelQueueHandler(app)
