// Prints your Svix endpoints, with their secrets, for `millrace import`.
// Set SVIX_TOKEN, and SVIX_URL if you host Svix yourself.
// Guide: node_modules/millrace/docs/choosing/migrate-svix.md
const token = process.env.SVIX_TOKEN
const region = /\.(us|eu|in|ca|au)$/.exec(token)?.[0] ?? ''
const url = process.env.SVIX_URL ?? `https://api${region}.svix.com`

function get(path) {
  const headers = { authorization: `Bearer ${token}` }
  return fetch(`${url}/api/v1/${path}`, { headers })
}

// Svix's answers for what a plan or a token doesn't include.
const refusals = new Set([402, 403, 405, 501])

async function ask(path) {
  const response = await get(path)
  if (!response.ok)
    throw new Error(`${path}: ${response.status}`, { cause: response.status })
  return response.json()
}

// Settings that Millrace can't take over. The import reports them.
async function extras(path) {
  const found = { unchecked: [] }
  for (const name of ['transformation', 'oauth', 'mtls', 'ca']) {
    const response = await get(`${path}/${name}`)
    const text = await response.text()
    if (response.ok) found[name] = JSON.parse(text || 'null')
    else if (refusals.has(response.status)) found.unchecked.push(name)
    else if (response.status !== 404) throw new Error(`${path}: ${response.status}`)
  }
  return found
}

async function* list(path) {
  let page = { done: false, iterator: '' }
  while (!page.done) {
    page = await ask(
      `${path}?limit=250${page.iterator && `&iterator=${page.iterator}`}`,
    )
    yield* page.data
  }
}

// FIFO endpoints, polling endpoints and other receivers are in a list of their own.
// The import can't take them over, and names each.
async function printDestinations(app) {
  try {
    for await (const { id, type, config } of list(`app/${app.id}/destination/`))
      console.log(
        JSON.stringify({
          id,
          app: app.uid ?? app.id,
          url: config?.url,
          destination: type,
        }),
      )
  } catch (error) {
    // a Svix that you host yourself has no such list
    if (error.cause === 404) return
    if (!refusals.has(error.cause)) throw error
    console.error(
      `${error.message}: look for its FIFO and polling endpoints in Svix`,
    )
    process.exitCode = 1
  }
}

for await (const app of list('app/')) {
  await printDestinations(app)
  for await (const endpoint of list(`app/${app.id}/endpoint/`)) {
    const path = `app/${app.id}/endpoint/${endpoint.id}`
    const { key: secret } = await ask(`${path}/secret/`)
    const headers = await ask(`${path}/headers/`)
    const appRateLimit = app.throttleRate ?? app.rateLimit
    const found = { app: app.uid ?? app.id, appRateLimit, secret, ...headers }
    console.log(JSON.stringify({ ...endpoint, ...found, ...(await extras(path)) }))
  }
}
