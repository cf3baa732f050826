import { existsSync } from 'node:fs'

/**
 * The folder of package.json. Sources and build have different depths below it, so this looks for it upwards.
 */
export function packageFolder(): URL {
  let folder = new URL('..', import.meta.url)
  while (!existsSync(new URL('package.json', folder))) {
    const above = new URL('..', folder)
    if (above.href === folder.href) throw new Error('no package.json above this module')
    folder = above
  }
  return folder
}
