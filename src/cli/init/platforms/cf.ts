// Cloudflare's `cf` ignores Wrangler's configuration. Its own is a program, so `init` only says what to add.
import { publicFetchFlag } from '../../../base/errors/send-refusal.ts'
import { hasCode, statementsOf } from '../edits/source-code.ts'
import type { Project } from '../project.ts'
import { dailyCron, deployedSettings } from './platform.ts'
import { publicFetchText } from './public-fetch.ts'
import { maxCpuMs, objectBinding, objectClass, versionBinding, type WranglerConfig } from './wrangler.ts'

export const cfFile: string = 'cloudflare.config.ts'

/** The file may only have the settings of an account, and a project may still deploy with Wrangler. */
export function usesCf({ draft, manifest }: Project): boolean {
  const isWrangler = /\bwrangler deploy\b(?!.*new-config)/.test(manifest.scripts?.deploy ?? '')
  return !isWrangler && hasCode(draft, cfFile, /\bworker [:,}]|\bcompatibilityDate\b/)
}

/** The entry, if the file names exactly one. */
export function readCf({ draft }: Project): WranglerConfig {
  const entry = /['"]([^'" ]+)['"] with \{ type : .cf-worker|\bentrypoint : ['"]([^'"]+)/g
  const [first, second] = statementsOf(draft, cfFile).flatMap(({ code }) => [...code.matchAll(entry)])
  return first === undefined || second !== undefined ? {} : { main: first[1] ?? first[2]! }
}

/** Leaves to the user what Wrangler's configuration would get, and returns the warnings. */
export function configureCf({ draft }: Project): string[] {
  const has = (code: string): boolean => hasCode(draft, cfFile, new RegExp(code))
  if (!has(objectBinding))
    draft.left
      .push(`In ${cfFile}, import bindings, exports and triggers from cf/config, and add this to worker. NAME is the Worker's name:
compatibilityFlags: ['nodejs_compat', '${publicFetchFlag}'],
limits: { cpuMs: ${maxCpuMs} },
triggers: [triggers.scheduled({ schedule: '${dailyCron}' })],
exports: { ${objectClass}: exports.durableObject({ storage: 'sqlite' }) },
env: {
  ${objectBinding}: bindings.durableObject({ worker: 'NAME', exportName: '${objectClass}' }),
  ${versionBinding}: bindings.versionMetadata(),
  // cf dev only takes these names from .dev.vars, so declare any other setting, too
${deployedSettings.map((name) => `  ${name}: bindings.secret(),`).join('\n')}
},`)
  if (has('notFoundHandling|runWorkerFirst : \\[') && !has('/millrace/\\*|runWorkerFirst : true'))
    draft.left.push(
      `In ${cfFile}, list "/millrace", "/millrace/*" and the routes of your own Worker in assets.runWorkerFirst.`,
    )
  return has(publicFetchFlag) ? [] : [publicFetchText(`${cfFile} lacks`)]
}
