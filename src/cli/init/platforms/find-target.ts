import { hasCode } from '../edits/source-code.ts'
import type { Framework } from '../frameworks/framework.ts'
import type { Project } from '../project.ts'
import { usesCf } from './cf.ts'
import { setUpNetlify } from './netlify.ts'
import type { Platform } from './platform.ts'
import { setUpServer } from './server.ts'
import { setUpVercel, vercelFiles } from './vercel.ts'
import { setUpWorker } from './worker.ts'
import { wranglerFiles } from './wrangler.ts'

/** A place to deploy to, and the signs of it in a project. */
interface Target {
  setUp(project: Project, framework: Framework): Platform
  /** Matches the import of an adapter, or a preset, in the configuration of a framework. */
  adapter: RegExp
  files: readonly string[]
}

const targets: readonly Target[] = [
  {
    setUp: setUpWorker,
    adapter: /\/adapter-cloudflare|@cloudflare\/vite-plugin|@opennextjs\/cloudflare|preset : .cloudflare/,
    files: wranglerFiles,
  },
  {
    setUp: setUpVercel,
    adapter: /\/adapter-vercel|@vercel\/react-router|preset : .vercel/,
    files: vercelFiles,
  },
  {
    setUp: setUpNetlify,
    adapter: /\/adapter-netlify|@netlify\/(vite-plugin|nuxt)|preset : .netlify/,
    files: ['netlify.toml', 'netlify/functions'],
  },
  { setUp: setUpServer, adapter: /\/adapter-node|preset : .node/, files: [] },
]

/** Drafts the files for the place where the project is deployed. An adapter says more than a file that may be left over. */
export function setUpTarget(project: Project, framework: Framework): Platform {
  const { draft, sources } = project
  const configs = sources.filter((path) =>
    /^(svelte|vite|nuxt|nitro|react-router|open-next)\.config\./.test(path),
  )
  // without OpenNext, Wrangler's configuration is for something beside a Next.js app
  const canBeWorker = framework.id !== 'next' || project.has('@opennextjs/cloudflare')
  const target =
    targets.find(({ adapter }) => configs.some((path) => hasCode(draft, path, adapter))) ??
    targets.find(({ files, setUp }) =>
      setUp === setUpWorker
        ? canBeWorker && (files.some(draft.exists) || usesCf(project))
        : files.some(draft.exists),
    )
  // the files that Next.js gets for Vercel also work in a server
  const usual = framework.id === 'next' ? setUpVercel : setUpServer
  return (target?.setUp ?? usual)(project, framework)
}
