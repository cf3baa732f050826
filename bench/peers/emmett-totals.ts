import { getPostgreSQLEventStore, postgreSQLEventStoreConsumer } from '@event-driven-io/emmett-postgresql'
import { addToTotals, serveTotals, type Order } from '../apps/totals.ts'

const connectionString = process.env.DATABASE_URL!
const store = getPostgreSQLEventStore(connectionString)
let appended: Promise<unknown> = Promise.resolve()
let consumer: ReturnType<typeof postgreSQLEventStoreConsumer> | undefined

function follow(): void {
  consumer = postgreSQLEventStoreConsumer({ connectionString })
  consumer.reactor<{ type: 'order.placed'; data: Order }>({
    processorId: 'totals',
    eachMessage: (event, { connection }) => addToTotals(connection.client, [event]),
  })
  void consumer.start()
}

serveTotals({
  // in turn, because concurrent appends to one stream conflict
  publish: (orders) =>
    (appended = appended.then(() =>
      store.appendToStream(
        'orders',
        orders.map((data) => ({ type: 'order.placed', data })),
      ),
    )),
  async start() {
    await store.schema.migrate()
    if (consumer === undefined) follow()
  },
})
