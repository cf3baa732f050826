import { nextHandlers } from 'millrace/next'
import { app } from '@/lib/millrace'

export const maxDuration = 300
export const { GET, POST, PUT, PATCH, DELETE, OPTIONS } = nextHandlers(app)
