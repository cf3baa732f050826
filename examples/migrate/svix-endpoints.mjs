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

async function ask(path) {
  const response = await get(path)
  if (!response.ok) throw new Error(`${path}: ${response.status}`)
  return response.json()
}

// Settings that Millrace can't take over. The import reports them.
async function extras(path) {
  const found = { unchecked: [] }
  for (const name of ['transformation', 'oauth', 'mtls']) {
    const response = await get(`${path}/${name}`)
    const text = await response.text()
    if (response.ok) found[name] = JSON.parse(text || 'null')
    else if ([402, 403, 405, 501].includes(response.status))
      found.unchecked.push(name)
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

for await (const app of list('app/'))
  for await (const endpoint of list(`app/${app.id}/endpoint/`)) {
    const path = `app/${app.id}/endpoint/${endpoint.id}`
    const { key: secret } = await ask(`${path}/secret/`)
    const headers = await ask(`${path}/headers/`)
    const appRateLimit = app.throttleRate ?? app.rateLimit
    const found = { app: app.uid ?? app.id, appRateLimit, secret, ...headers }
    console.log(JSON.stringify({ ...endpoint, ...found, ...(await extras(path)) }))
  }
