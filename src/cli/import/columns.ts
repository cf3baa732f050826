// Which field of a webhook a column of the company's own table stands for.
import { boolean, text, type Schema } from '../../base/api/json-schema.ts'
import { webhookCredentials } from '../../base/api/webhook-auth.ts'
import { webhookBeginning, webhookChoices, webhookSettings } from '../../base/api/webhook.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { adviceFor, plain, switchOf } from './unknown-columns.ts'

// `--allow-no-tenant` sets `allTenants`
const { stream: _, allTenants: __, ...choices } = webhookChoices
/** The fields that a table can have. */
export const tableFields: Record<string, Schema> = {
  ...{ id: text, active: boolean },
  ...{ ...choices, ...webhookSettings, ...webhookCredentials, ...webhookBeginning },
}

const byPlainName = new Map(Object.keys(tableFields).map((field) => [plain(field), field]))

/** Nearly every table has them, and they don't affect deliveries. */
const timestamps = ['createdat', 'updatedat']

/** Whether a name is that of a field, in any case, and with or without separators. */
export function isField(name: string): boolean {
  return byPlainName.has(plain(name))
}

/** The columns of a table. */
export interface Columns {
  /** Null: the column is left out. */
  fields: (string | null)[]
  /** A row's cells by field, and the ignored column that says that it gets no events. */
  read(cells: readonly unknown[]): { values: Record<string, unknown>; offIn: string | undefined }
}

/** @throws BAD_REQUEST, see {@link fieldsOf} */
export function columnsOf(names: readonly string[], ignored: readonly string[], line: number): Columns {
  const fields = fieldsOf(names, ignored, line)
  const switches = names.map((name, at) => (fields[at] === null ? switchOf(name) : undefined))
  return {
    fields,
    read(cells) {
      const values: Record<string, unknown> = {}
      for (const [at, field] of fields.entries()) if (field !== null) values[field] = cells[at]
      return { values, offIn: names.find((_name, at) => switches[at]?.(cells[at])) }
    },
  }
}

/**
 * The field of each column; null: it is left out. A column that nobody has looked at could be the one that says who gets
 * what, so each has to be known or ignored by name.
 *
 * @param ignored the names in `--ignore`
 * @throws BAD_REQUEST
 */
function fieldsOf(names: readonly string[], ignored: readonly string[], line: number): (string | null)[] {
  const leftOut = new Set([...timestamps, ...ignored.map(plain), ''])
  const fields = names.map((name) => (leftOut.has(plain(name)) ? null : byPlainName.get(plain(name))))
  const refuse = (problem: string): MillraceError =>
    new MillraceError('BAD_REQUEST', `line ${line} ${problem}`)
  const unknown = names.filter((_name, at) => fields[at] === undefined)
  if (unknown.length > 0) throw refuse(`has unknown columns. ${adviceFor(unknown, fields)}`)
  const twice = fields.find((field, at) => field !== null && fields.indexOf(field) < at)
  if (twice) throw refuse(`has two columns for "${twice}": remove one`)
  if (fields.includes('active') && fields.includes('paused'))
    throw refuse('has "active" and "paused": remove one')
  return fields as (string | null)[]
}
