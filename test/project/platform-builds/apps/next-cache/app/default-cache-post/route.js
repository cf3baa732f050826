import { publishAndRead } from '../../lib/ways.js'

export const fetchCache = 'default-cache'
export const POST = () => publishAndRead('default-cache-post')
