export { Orders as default } from '../../lib/ways.js'

export const fetchCache = 'force-no-store'
