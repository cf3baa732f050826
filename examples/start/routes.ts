// What the buttons of page.html call.
import { Hono } from 'hono'
import { app, followUp, placeOrder, said } from './app.ts'

export const routes = new Hono()
  .get('/state', async (c) => {
    const { runs } = await followUp.list({ limit: 5 })
    return c.json({ job: followUp.name, runs, said })
  })
  .post('/orders', async (c) => {
    const query = c.req.query()
    await placeOrder({ fails: 'fails' in query, rollsBack: 'rollsBack' in query })
    return c.json({})
  })
  .post('/runs/:id/retry', async (c) => {
    await followUp.retry(Number(c.req.param('id')))
    return c.json({})
  })
  .post('/portal', async (c) => c.json(await app.portalLink('acme')))
