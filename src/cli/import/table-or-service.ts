// Without --table, a JSON line is read as an endpoint of Svix or Outpost. A row of a table can look much the same.
import { plain } from './unknown-columns.ts'

const advice = 'pass --table for your own table, or rename "tenant" to "app" for Svix'
/** Why a line fails, and the warning of one that is imported. */
export const surelyRow = `it looks like a row of a table, and not like an endpoint of Svix or Outpost: ${advice}`
export const maybeRow = `it is read as an endpoint of Svix, with the format raw, but nothing shows that it is one: ${advice}`

/** Follows the problem of a line that may be a row. */
export const orRow = 'If the file is from your own table or API, and not from Svix or Outpost, pass --table'

/** Only the services and the guide's scripts write these, or Millrace, whose webhooks have a message of their own. */
const serviceFields = new Set(
  'app filtertypes channels throttlerate sensitive unchecked appratelimit config ordering'.split(' '),
)
const svixId = /^ep_[\dA-Za-z]{27}$/
/** A number, a UUID or an id of MongoDB. */
const databaseKey = /^(?:\d+|[\da-f]{24}|[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12})$/i

/** Whether a line is a row of the company's own table. */
export function likenessToRow(line: Record<string, unknown>): 'surely' | 'maybe' | 'no' {
  const { id, url } = line
  const text = typeof id === 'string' ? id : ''
  if (url === undefined || svixId.test(text)) return 'no'
  if (Object.keys(line).some((name) => serviceFields.has(plain(name)))) return 'no'
  return typeof id === 'number' || databaseKey.test(text) ? 'surely' : 'maybe'
}
