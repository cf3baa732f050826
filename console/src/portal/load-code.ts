import { fromServer } from '../parts/from-server.ts'

/** Like {@link fromServer}. An app may serve the portal without the console's files, so this asks for the page itself. */
export function loadCode<Module>(load: () => Promise<Module>): Promise<Module> {
  return fromServer(load, undefined, location.pathname)
}
