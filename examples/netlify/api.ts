import { app } from '../millrace.ts'

export const config = { path: ['/millrace', '/millrace/*'] }
export default (request: Request) => app.fetch(request)
