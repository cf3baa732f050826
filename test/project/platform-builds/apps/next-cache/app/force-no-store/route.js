import { publishAndRead } from '../../lib/ways.js'

export const fetchCache = 'force-no-store'
export const POST = () => publishAndRead('force-no-store')
