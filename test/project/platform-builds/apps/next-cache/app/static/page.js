export { Orders as default } from '../../lib/ways.js'
