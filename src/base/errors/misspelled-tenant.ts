/** What other products call a tenant, in lower case and without separators. */
const synonym = /^(customer|org|organi[sz]ation|account|workspace|team|app|application)(u?id)?$/
/** `tenant` within a name, or by itself with letters that are wrong, missing, doubled or swapped. */
const misspelling = /tenant|^(t[aei]?n+([aei]n*)?t|tenan|[aent]{6})(id)?s?$/

/** Whether a field's name seems to be meant as `tenant`, such as `tenantId`. */
export function meansTenant(name: string): boolean {
  const plain = name.toLowerCase().replace(/[^a-z]/g, '')
  return name !== 'tenant' && (misspelling.test(plain) || synonym.test(plain))
}

/** The first field that has an id, and seems to be meant as the tenant; undefined: there is none. */
export function findMisspelledTenant(given: object): string | undefined {
  return Object.entries(given).find(([name, value]) => isId(value) && meansTenant(name))?.[0]
}

function isId(value: unknown): boolean {
  return ['string', 'number', 'bigint'].includes(typeof value) || Array.isArray(value)
}
