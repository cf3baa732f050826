import { expect, it } from 'vitest'
import { useApps } from '../../app/support/apps.ts'
import { startTutorial } from './support/tutorial.ts'

const apps = useApps()

it(
  "two requests at once to pay one of the tutorial's orders publish one event, in 100 of 100 pairs",
  { timeout: 180_000 },
  async () => {
    const { rowsOf, post, twiceAtOnce } = await startTutorial(apps.url())
    await rowsOf(
      `insert into orders (tenant, id, total) select 'acme', 'o' || n, 42 from generate_series(1, 100) n`,
    )
    const refused = [await post('globex', '/orders/o1/pay'), await post('acme', '/orders/unknown/pay')]

    const statuses: number[][] = []
    for (let n = 1; n <= 100; n++) {
      const answers = await twiceAtOnce(() => post('acme', `/orders/o${n}/pay`))
      statuses.push(answers.map(([status]) => status).toSorted((a, b) => a - b))
    }

    const ordersByEvents = `select events::int, count(*)::int from (
    select count(*) as events from millrace.events where type = 'order.paid' group by tenant, key) each_order group by 1`
    expect(await rowsOf(ordersByEvents)).toEqual([[1, 100]])
    expect(await rowsOf('select distinct status from orders')).toEqual([['paid']])
    expect(statuses).toEqual(statuses.map(() => [200, 409]))
    expect(refused.map(([status]) => status)).toEqual([409, 409])
  },
)
