import { publishAndRead } from '../../lib/ways.js'

export const dynamic = 'force-dynamic'
export const fetchCache = 'default-cache'
export const GET = () => publishAndRead('default-cache-get')
