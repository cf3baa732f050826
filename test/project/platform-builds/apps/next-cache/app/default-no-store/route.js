import { publishAndRead } from '../../lib/ways.js'

export const fetchCache = 'default-no-store'
export const POST = () => publishAndRead('default-no-store')
