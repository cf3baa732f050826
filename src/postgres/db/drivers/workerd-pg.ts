// `pg` for workerd. The build puts the package into this module (see scripts/bundle-edge.mjs), so that a Worker that
// only uses Neon can be bundled without Node's modules.
export { Client, Pool } from 'pg'
