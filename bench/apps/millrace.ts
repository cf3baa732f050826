import { defineApp } from 'millrace/app'
import type { Transaction } from 'millrace'
import type { Order, Tool, ToolSettings } from './tool.ts'

/** Without options: ten handlers are the default. */
export async function open({ handle, webhookUrl }: ToolSettings): Promise<Tool<Transaction>> {
  const app = defineApp()
  const receipt = app.job<Order>('receipt', {}, ({ data }) => handle(data))
  const tool: Tool<Transaction> = {
    start: () => app.start(),
    send: (order, tx) => receipt.send(order, { tx }),
    sendKeyed: (order, tx) =>
      receipt.send(order, { tx, tenant: `customer-${order.n % 100}`, dedupeKey: `order-${order.n}` }),
  }
  if (webhookUrl === undefined) return tool

  const events = app.stream<{ 'order.placed': Order }>('events')
  app.job('follow-up', { on: events.on('order.placed') }, ({ data }) => handle(data))
  await app.store.webhooks.create({ stream: 'events', url: webhookUrl })
  return { ...tool, publish: (data, tx) => events.publish({ type: 'order.placed', data }, { tx }) }
}
