import type { Hono } from 'hono'
import { HonoBase } from 'hono/hono-base'
import { TrieRouter } from 'hono/router/trie-router'
import { pathBelow } from './path-below.ts'

/**
 * A Hono app below a base path, with one small router. Hono's default would add two more to the bundle,
 * and compile all routes at each cold start.
 *
 * @throws INVALID_SETTING if the base path is invalid
 */
export function createRouter(basePath: string): Hono {
  return new HonoBase({ router: new TrieRouter(), getPath: pathBelow(basePath) })
}
