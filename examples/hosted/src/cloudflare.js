import { durableObject, withMillrace } from 'millrace/cloudflare'
import { app } from './millrace.js'
import { routes } from './routes.js'

export class MillraceObject extends durableObject(app) {}
export default withMillrace(app, routes)
