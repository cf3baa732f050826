// The app whose costs are counted, for every platform.
import type { App } from 'millrace/app'

export const stepsPerRun = 10

/** Random, so that Postgres can't compress it. */
function textOf(bytes: number): string {
  return btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array((bytes * 3) / 4))))
}

/** Declares the app, and returns its own routes: `/events?count=`, `/runs?count=` and `/token`. */
export function declarePriced(app: App): (request: Request) => Promise<Response> {
  const orders = app.stream('orders')
  const job = app.job('steps', {}, async ({ step }) => {
    for (let n = 0; n < stepsPerRun; n++) await step.run(`step ${n}`, () => textOf(200))
  })
  return async (request) => {
    const { pathname, searchParams } = new URL(request.url)
    if (pathname === '/token') return new Response((await orders.token({ allTenants: true })).token)
    const items = Array.from({ length: Number(searchParams.get('count')) })
    if (pathname === '/runs') await job.sendMany(items.map(() => ({ data: textOf(200) })))
    else await orders.publishMany(items.map(() => ({ type: 'bench.event', data: textOf(2_000) })))
    return new Response(null, { status: 204 })
  }
}
