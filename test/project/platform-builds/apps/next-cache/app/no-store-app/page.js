import { app, ordersOf } from '../../lib/ways.js'

export const fetchCache = 'only-no-store'
export default () => ordersOf(app.store)
