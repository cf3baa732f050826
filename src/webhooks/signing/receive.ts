// The entry point of `millrace/webhooks`: everything that a receiver needs.
export * from './queue-handler.ts'
export { textSecret } from './secrets.ts'
export { answerChallenge, parseWebhook, verifyWebhook } from './verify.ts'
export type { VerifiedWebhook, VerifyWebhookInput, WebhookRefusal } from './verify.ts'
export type { HeadersLike } from './webhook-headers.ts'
