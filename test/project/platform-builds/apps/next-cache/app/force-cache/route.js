import { publishAndRead } from '../../lib/ways.js'

export const fetchCache = 'force-cache'
export const POST = () => publishAndRead('force-cache')
