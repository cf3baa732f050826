import { expect, it } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { routes } from '../../../src/base/api/routes/routes.ts'
import { defineApp } from '../../../src/app/entries/node-app.ts'
import { createMillrace } from '../../../src/millrace.ts'

/** What a server has for whoever looks at it: its own state, its documents, and what the console is served with. */
const ofTheServer = [
  ...['GET /healthz', 'GET /readyz', 'GET /metrics', 'GET /errors/:code', 'GET /openapi.json', 'GET /docs'],
  ...['GET /v1/session', 'POST /v1/session', 'DELETE /v1/session', 'GET /v1/receiver', 'POST /receiver'],
  ...['GET /v1/overview', 'GET /v1/activity', 'GET /v1/search', 'POST /mcp', 'POST /mcp/:key'],
  ...['GET /.well-known/oauth-protected-resource', 'GET /.well-known/oauth-protected-resource/mcp'],
  ...['GET /v1/jobs', 'GET /v1/jobs/:job', 'GET /v1/runs', 'GET /v1/jobs/:job/runs/:run/steps'],
  ...['GET /v1/jobs/:job/runs/:run/logs', 'GET /v1/jobs/:job/runs/:run/attempts'],
  ...['GET /v1/jobs/:job/activity', 'GET /v1/jobs/:job/failures', 'GET /v1/jobs/:job/runs/:run/children'],
  ...['POST /v1/jobs/:job/failures/retry', 'POST /v1/jobs/:job/failures/cancel'],
  // for those who run the app, not for its code
  'GET /v1/workers',
  // what the console shows before it deletes
  ...['GET /v1/streams/:stream/retention-preview', 'GET /v1/tenants/:tenant/erasure-preview'],
  // for the portal and the console: an app's own code has `preview`
  'POST /v1/webhooks/:id/sign',
  // called by providers
  ...['POST /in/:name', 'GET /in/:name'],
  // signed with the server's root key
  ...['POST /v1/tokens', 'POST /v1/portal-links'],
]

const store = createMillrace({ db: createNodePostgresDb({ url: 'postgres://nobody@127.0.0.1:1/nowhere' }) })
const stream = store.stream('s')
const consumer = stream.consumer('c')
const queue = store.queue('q')
const job = defineApp().job('j', {}, () => {})
const managed = defineApp().consumer('m', { on: { stream: 's', types: ['*'] } }, () => {})
const topic = store.topic('t')
const lock = store.lock('l')
const { eventTypes, webhooks, tenants, schedules, keys } = store

/** The call that does in your own process what a request does. */
const calls: Record<string, (...args: never[]) => unknown> = {
  'GET /v1/streams': store.streams,
  'GET /v1/streams/:stream': stream.info,
  'PATCH /v1/streams/:stream': stream.configure,
  'PUT /v1/streams/:stream/agents': stream.openToAgents,
  'DELETE /v1/streams/:stream/agents': stream.openToAgents,
  'POST /v1/streams/:stream/events': stream.publishMany,
  'GET /v1/streams/:stream/events': stream.read,
  'DELETE /v1/streams/:stream/events': stream.trim,
  'POST /v1/streams/:stream/erase': stream.erase,
  'GET /v1/streams/:stream/search': stream.search,
  'GET /v1/streams/:stream/types': eventTypes.list,
  'GET /v1/streams/:stream/type-check': eventTypes.check,
  'PUT /v1/streams/:stream/types/:type': eventTypes.set,
  'DELETE /v1/streams/:stream/types/:type': eventTypes.remove,
  'GET /v1/streams/:stream/consumers/:consumer': consumer.offset,
  'PUT /v1/streams/:stream/consumers/:consumer': consumer.save,
  'DELETE /v1/streams/:stream/consumers/:consumer': consumer.delete,
  'POST /v1/streams/:stream/consumers/:consumer/seek': consumer.seek,
  'POST /v1/streams/:stream/consumers/:consumer/rebuild': managed.rebuild,
  'POST /v1/streams/:stream/consumers/:consumer/retry': managed.retry,
  'GET /v1/streams/:stream/consumers/:consumer/events': consumer.read,
  'POST /v1/webhooks': webhooks.create,
  'POST /v1/webhooks/import': webhooks.import,
  'GET /v1/webhooks': webhooks.list,
  'GET /v1/webhooks/:id': webhooks.get,
  'PATCH /v1/webhooks/:id': webhooks.update,
  'DELETE /v1/webhooks/:id': webhooks.delete,
  'POST /v1/webhooks/:id/pause': webhooks.pause,
  'POST /v1/webhooks/:id/resume': webhooks.resume,
  'POST /v1/webhooks/:id/test': webhooks.test,
  'POST /v1/webhooks/:id/challenge': webhooks.challenge,
  'POST /v1/webhooks/:id/rotate-secret': webhooks.rotateSecret,
  'POST /v1/webhooks/:id/seek': webhooks.seek,
  'POST /v1/webhooks/:id/stop-resend': webhooks.stopResend,
  'POST /v1/webhooks/:id/redrive': webhooks.redrive,
  'GET /v1/webhooks/:id/deliveries': webhooks.deliveries,
  'GET /v1/webhooks/:id/deliveries/:offset': webhooks.delivery,
  'GET /v1/streams/:stream/events/:offset/deliveries': webhooks.eventDeliveries,
  'POST /v1/webhooks/:id/deliveries/:offset/retry': webhooks.retry,
  'POST /v1/webhooks/:id/deliveries/:offset/give-up': webhooks.giveUp,
  'GET /v1/webhooks/:id/attempts': webhooks.attempts,
  'GET /v1/webhooks/:id/failure': webhooks.failure,
  'GET /v1/webhooks/:id/history': webhooks.history,
  'POST /v1/webhooks/:id/recover': webhooks.recover,
  'POST /v1/webhooks/:id/retry': webhooks.retryAll,
  'GET /v1/sources': store.sources.list,
  'GET /v1/sources/:name': store.sources.get,
  'PUT /v1/sources/:name': store.sources.put,
  'DELETE /v1/sources/:name': store.sources.delete,
  'GET /v1/tenants': tenants.list,
  'GET /v1/tenants/:tenant': tenants.get,
  'PUT /v1/tenants/:tenant': tenants.put,
  'DELETE /v1/tenants/:tenant': tenants.erase,
  'POST /v1/tenants/:tenant/suspend': tenants.suspend,
  'POST /v1/tenants/:tenant/resume': tenants.resume,
  'POST /v1/tenants/:tenant/revoke-links': tenants.revokeLinks,
  'POST /v1/channels/:channel': store.notify,
  'GET /v1/channels/:channel': store.listen,
  'GET /v1/queues': store.queues,
  'GET /v1/queues/:queue': queue.stats,
  'GET /v1/queues/:queue/failure': queue.failure,
  'PATCH /v1/queues/:queue': queue.configure,
  'POST /v1/queues/:queue/messages': queue.sendMany,
  'GET /v1/queues/:queue/messages': queue.peek,
  'GET /v1/queues/:queue/messages/:id': queue.get,
  'PATCH /v1/queues/:queue/messages/:id': queue.update,
  'DELETE /v1/queues/:queue/messages/:id': queue.cancel,
  'POST /v1/queues/:queue/claim': queue.claim,
  'POST /v1/queues/:queue/ack': queue.ack,
  'POST /v1/queues/:queue/return': queue.giveBack,
  'POST /v1/queues/:queue/retry': queue.retry,
  'POST /v1/queues/:queue/extend': queue.extend,
  'POST /v1/queues/:queue/fail': queue.fail,
  'GET /v1/queues/:queue/dead': queue.deadLetters,
  'DELETE /v1/queues/:queue/dead': queue.purgeDeadLetters,
  'POST /v1/queues/:queue/redrive': queue.redrive,
  'GET /v1/jobs/:job/runs/:run': job.get,
  'GET /v1/run': job.get,
  'GET /v1/jobs/:job/runs/:run/output': job.output,
  'POST /v1/jobs/:job/runs': queue.send,
  'POST /v1/jobs/:job/runs/:run/signal': job.signal,
  'POST /v1/jobs/:job/runs/:run/cancel': job.cancel,
  'POST /v1/jobs/:job/cancel': job.cancelAll,
  'POST /v1/jobs/:job/runs/:run/retry': job.retry,
  'POST /v1/jobs/:job/runs/:run/token': job.token,
  'GET /v1/topics': store.topics,
  'GET /v1/topics/:topic': topic.queues,
  'POST /v1/topics/:topic/messages': topic.publish,
  'PUT /v1/topics/:topic/queues/:queue': topic.bind,
  'DELETE /v1/topics/:topic/queues/:queue': topic.unbind,
  'GET /v1/locks': store.locks,
  'POST /v1/locks/:name': lock.acquire,
  'PUT /v1/locks/:name': lock.renew,
  'DELETE /v1/locks/:name': lock.release,
  'GET /v1/locks/:name': lock.state,
  'GET /v1/schedules': schedules.list,
  'PUT /v1/schedules/:name': schedules.put,
  'GET /v1/schedules/:name': schedules.get,
  'DELETE /v1/schedules/:name': schedules.delete,
  'POST /v1/schedules/:name/pause': schedules.pause,
  'POST /v1/schedules/:name/resume': schedules.resume,
  'POST /v1/schedules/:name/run': schedules.runNow,
  'POST /v1/keys': keys.create,
  'GET /v1/keys': keys.list,
  'PATCH /v1/keys/:id': keys.update,
  'DELETE /v1/keys/:id': keys.revoke,
}

it('everything that the HTTP API does can be done in your own process', () => {
  expect([...Object.keys(calls), ...ofTheServer].toSorted()).toEqual(Object.keys(routes).toSorted())
  for (const [route, call] of Object.entries(calls)) expect([route, typeof call]).toEqual([route, 'function'])
})
