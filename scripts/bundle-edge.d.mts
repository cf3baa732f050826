import type { BuildOptions } from 'esbuild'

export const forWorkerd: BuildOptions

/** Bundles an entry as `wrangler deploy` does. */
export function bundleEdge(entry: string): Promise<{ code: string }>
