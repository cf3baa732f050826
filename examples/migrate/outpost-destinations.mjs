// Prints your Outpost destinations, with their secrets, for `millrace import`.
// Set OUTPOST_API_KEY, and OUTPOST_URL if you host Outpost yourself.
// Guide: node_modules/millrace/docs/choosing/migrate-svix.md
const url = process.env.OUTPOST_URL ?? 'https://api.outpost.hookdeck.com/2025-07-01'

async function ask(path) {
  const headers = { authorization: `Bearer ${process.env.OUTPOST_API_KEY}` }
  const response = await fetch(`${url}/${path}`, { headers })
  if (!response.ok) throw new Error(`${path}: ${response.status}`)
  return response.json()
}

let next = ''
do {
  const page = await ask(`tenants?limit=100${next && `&next=${next}`}`)
  for (const { id: tenant } of page.models)
    for (const destination of await ask(`tenants/${tenant}/destinations`))
      console.log(JSON.stringify({ ...destination, tenant }))
  next = page.pagination.next
} while (next)
