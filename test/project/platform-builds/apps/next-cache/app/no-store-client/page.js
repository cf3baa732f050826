import { client, ordersOf } from '../../lib/ways.js'

export const fetchCache = 'default-no-store'
export default () => ordersOf(client)
