import { publishAndRead } from '../../lib/ways.js'

export const fetchCache = 'only-cache'
export const POST = () => publishAndRead('only-cache')
