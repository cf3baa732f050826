import type { ImportedEndpoint, ImportOptions, ImportResult } from '../base/api/webhook-import.ts'
import type { CountOption } from '../base/api/webhook.ts'
import { type SureTenant, assertTenantOrAll } from '../base/errors/tenant-or-all.ts'
import { bodyOf } from './data.ts'
import { createWebhookActions, type WebhookActions } from './webhook-actions.ts'
import { jsonOf, segment, type Send } from './request.ts'
import type {
  CallOptions,
  ChangeOptions,
  CreateOptions,
  CreatedWebhook,
  Webhook,
  WebhookChange,
  WebhookInput,
  WebhookListOptions,
  WebhookPage,
} from './types.ts'

/** The webhooks of the server. */
export interface WebhooksClient extends WebhookActions {
  /**
   * Creates a webhook, and its stream if needed. The secret is returned only once.
   *
   * @throws INVALID_INPUT, INVALID_NAME, TARGET_FORBIDDEN, OFFSET_AHEAD
   */
  create<Shape>(
    input: WebhookInput & SureTenant<Shape>,
    options?: CreateOptions & ChangeOptions,
  ): Promise<CreatedWebhook>
  /**
   * Creates the webhooks that are missing for up to 1,000 endpoints, 1 MiB in all. Returns a result for each, in order: an
   * endpoint that fails doesn't stop the others. A repeat creates nothing twice, and changes nothing.
   */
  import(
    stream: string,
    endpoints: readonly ImportedEndpoint[],
    options?: ChangeOptions & ImportOptions,
  ): Promise<ImportResult[]>
  /** Lists them by id, one page at a time. */
  list(options?: WebhookListOptions): Promise<WebhookPage>
  /** @throws NOT_FOUND */
  get(id: string, options?: CallOptions & CountOption): Promise<Webhook>
  /**
   * Changes the given settings. Null restores the default.
   *
   * @throws NOT_FOUND, INVALID_INPUT, TARGET_FORBIDDEN
   */
  update(id: string, change: WebhookChange, options?: ChangeOptions): Promise<Webhook>
  /** @throws NOT_FOUND */
  delete(id: string, options?: ChangeOptions): Promise<void>
}

const collection = '/v1/webhooks'

export function createWebhooks(send: Send): WebhooksClient {
  const item = (id: string): string => `${collection}/${segment('webhook', id)}`
  return {
    ...createWebhookActions(send, item),
    async create(input, options) {
      assertTenantOrAll(input)
      return jsonOf(await send({ ...options, method: 'POST', path: collection, body: bodyOf(input) }))
    },
    async import(stream, endpoints, { dryRun, ...options } = {}) {
      const body = bodyOf({ stream, endpoints, dryRun })
      const answer = await send({ ...options, method: 'POST', path: `${collection}/import`, body })
      return jsonOf<{ results: ImportResult[] }>(answer).results
    },
    async list(options = {}) {
      assertTenantOrAll(options)
      const { signal, ...query } = options
      return jsonOf(await send({ path: collection, query, signal }))
    },
    async get(id, { countTo, signal } = {}) {
      return jsonOf(await send({ path: item(id), query: { countTo }, signal }))
    },
    async update(id, change, options) {
      return jsonOf(await send({ ...options, method: 'PATCH', path: item(id), body: bodyOf(change) }))
    },
    async delete(id, options) {
      await send({ ...options, method: 'DELETE', path: item(id) })
    },
  }
}
