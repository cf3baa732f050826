import { publishAndRead } from '../../lib/ways.js'

export const fetchCache = 'auto'
export const POST = () => publishAndRead('auto')
