import { TrieRouter } from 'hono/router/trie-router'
import { methodAndPath, type Route } from '../../base/api/routes/route.ts'
import { routes, type RouteName } from '../../base/api/routes/routes.ts'

/** Built for the first request, so that it adds nothing to a cold start. */
let router: TrieRouter<RouteName> | undefined

function createRouter(): TrieRouter<RouteName> {
  const created = new TrieRouter<RouteName>()
  for (const name of Object.keys(routes)) created.add(...methodAndPath(name), name as RouteName)
  return created
}

/** Finds the declaration of a request before it reaches a handler; undefined: there is none. */
export function findRoute(method: string, path: string): Route | undefined {
  const [[match]] = (router ??= createRouter()).match(method === 'HEAD' ? 'GET' : method, path)
  return match && routes[match[0]]
}
