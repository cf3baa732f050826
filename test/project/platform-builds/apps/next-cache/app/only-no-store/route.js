import { publishAndRead } from '../../lib/ways.js'

export const fetchCache = 'only-no-store'
export const POST = () => publishAndRead('only-no-store')
