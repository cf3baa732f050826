import { publishAndRead } from '../../lib/ways.js'

export const dynamic = 'force-dynamic'
export const GET = () => publishAndRead('force-dynamic')
