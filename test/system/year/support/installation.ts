import { runChecks, tableChecks } from '../../../../src/admin/findings/checks.ts'
import { runtimeOf } from '../../../../src/app/lifecycle/runtime.ts'
import { captureWebhooks, type CapturedWebhook } from '../../../../src/app/testing/capture-webhooks.ts'
import { openTestDatabase } from '../../../../src/app/testing/test-database.ts'
import type { Finding } from '../../../../src/base/api/diagnosis.ts'
import { accountsTable, defineShop } from './shop.ts'
import { withKey } from '../../../support/encryption.ts'

export const rootKey = 'the root key of the shop, which is long enough'.replaceAll(/\W/g, '-')

/** Endpoints refuse what their path says, and quote it. */
function respond({ url, body }: CapturedWebhook): Response {
  const status = Number(/\/(\d+)$/.exec(url)?.[1] ?? 200)
  return new Response(`about ${body}`, { status })
}

/** Like `testApp`, but its database outlasts deploys. It starts on a Monday. */
export async function openInstallation() {
  const { db, pglite, time } = await openTestDatabase(new Date('2030-01-07T00:00:00Z'))
  await pglite.exec(accountsTable)
  const errors: unknown[] = []
  const fail = (facts: unknown, text?: string): void => void errors.push([text, facts])
  const log = {
    debug() {},
    info() {},
    error() {},
    warn: (facts: object, text?: string) => 'task' in facts && fail(facts, text),
  }
  /** The status of some URLs, in place of what their path says. */
  const endpoints = new Map<string, () => number>()
  let shop = defineShop(0)
  let giveBack = async (): Promise<void> => {}

  async function deploy(release: number): Promise<void> {
    await giveBack()
    shop = defineShop(release)
    const runtime = runtimeOf(shop.app)
    giveBack = runtime.standIn({
      db,
      env: { MILLRACE_ROOT_KEY: rootKey, ...withKey },
      limits: { isTimeStopped: true },
      ports: { ...runtime.ports, log },
      openSender: () => captureWebhooks([], (webhook) => endpoints.get(webhook.url)?.() ?? respond(webhook)),
      dispatcher: { wake() {}, isNeeded: () => false },
      runDue: runCron,
    })
    await runtime.ready()
  }

  /** A run of the app's cron, which does all that is due and cleans up. */
  async function runCron(): Promise<void> {
    while ((await runtimeOf(shop.app).drainAll(3_600_000)).cut);
  }

  return {
    ...{ db, errors, endpoints, deploy, runCron },
    pass: (ms: number) => void (time.nowMs += ms),
    shop: () => shop,
    query: async <Row>(text: string, values?: unknown[]) => (await pglite.query<Row>(text, values)).rows,
    async doctor(): Promise<Finding[]> {
      const findings: Finding[] = []
      const { clock } = runtimeOf(shop.app).ports
      await runChecks(tableChecks, { db, clock, sealer: undefined, isDeployed: false }, (some) =>
        findings.push(...some),
      )
      return findings
    },
    close: () => giveBack().then(() => pglite.close()),
  }
}

export type Installation = Awaited<ReturnType<typeof openInstallation>>
