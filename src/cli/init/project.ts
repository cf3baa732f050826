import { existsSync, readdirSync } from 'node:fs'
import { join, posix } from 'node:path'
import type { Variables } from '../../runtime/node/env-files.ts'
import { usageError } from '../usage-error.ts'
import { readConfig } from './edits/config-file.ts'
import type { Draft } from './edits/draft.ts'
import { findManager, type Manager } from './package-manager.ts'

/** What `init` knows about the user's project. */
export interface Project {
  draft: Draft
  manifest: Manifest
  manager: Manager
  /** Its JavaScript and TypeScript without tests and builds, the least nested first. */
  sources: string[]
  /** The import of the app, such as `@shop/jobs`, if another package of the workspace has it. */
  sharedApp?: string | undefined
  /** Whether package.json lists a package. */
  has(name: string): boolean
  /** The major version of a package. NaN: unknown. */
  majorOf(name: string): number
}

/** The parts of package.json that matter here. */
export interface Manifest {
  name?: string
  type?: string
  main?: string
  exports?: unknown
  workspaces?: unknown
  scripts?: Variables
  dependencies?: Variables
  devDependencies?: Variables
}

/** @throws a usage error if the folder isn't that of an app */
export function readProject(draft: Draft, env: Variables): Project {
  if (!draft.exists('package.json'))
    throw usageError('There is no package.json: run this in the folder of your app.')
  const manifest = readConfig<Manifest>(draft, 'package.json')
  if (manifest === undefined) throw usageError('package.json is not a valid JSON object.')
  const versions = { ...manifest.devDependencies, ...manifest.dependencies }
  const has = (name: string): boolean => name in versions
  return {
    ...{ draft, manifest, has },
    manager: findManager(draft, env),
    sources: sourcesIn(draft.folder, '').toSorted((a, b) => a.split('/').length - b.split('/').length),
    majorOf(name) {
      const installed = readConfig<{ version?: string }>(draft, `node_modules/${name}/package.json`)
      return Number(/\d+/.exec(installed?.version ?? versions[name] ?? '')?.[0])
    },
  }
}

const notSource =
  /^(\.(?!server$).*|node_modules|dist|build|out|coverage|public|generated|examples?|e2e|tests?|__\w+__)$|\.(test|spec|d)\./

function sourcesIn(root: string, folder: string): string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = posix.join(folder, entry.name)
    if (notSource.test(entry.name)) return []
    // Express's generator starts its server in bin/www
    if (!entry.isDirectory()) return /\.[cm]?[jt]sx?$|^bin\/www$/.test(path) ? [path] : []
    try {
      return existsSync(join(root, path, 'package.json')) ? [] : sourcesIn(root, path)
    } catch {
      // such as a container's volume, which belongs to another user
      return []
    }
  })
}
