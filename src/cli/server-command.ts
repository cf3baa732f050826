import { Option, type Command } from 'commander'
import type { Client } from '../client/client.ts'
import { connect } from './connection.ts'
import type { Cli } from './io.ts'
import { jsonLine, printable, printableJson } from './printable.ts'
import { createStyle, type Style } from './style.ts'
import { table } from './table.ts'

/** What a command that talks to the server gets. */
export interface Call<Flags = object> {
  cli: Cli
  client: Client
  /** Options to pass to each call of the client. */
  options: { signal: AbortSignal }
  /** The same with `--user`, for the call that a webhook's history records. See {@link userOption}. */
  asUser: { signal: AbortSignal; user: string | undefined }
  flags: Flags
  style: Style
  /** Print the result as JSON, for a program. */
  json: boolean
  /** Prints a line with a tick, or the result as JSON. The result's `warning` goes to stderr. */
  done(result: object, line: string): void
  /** Prints the fields of one object, one per line. */
  show(facts: object): void
  /** Prints all pages of a list as a table. */
  list<Page extends { next: string | number | null }, Item extends object>(
    listing: Listing<Page, Item>,
  ): Promise<void>
}

/** How a list is shown. */
export interface Listing<Page, Item> {
  /** Gets a page; the cursor is the `next` of the page before. */
  page(range: { cursor: never; limit: number; signal: AbortSignal }): Promise<Page>
  items(page: Page): readonly Item[]
  /** Default: all. */
  limit?: number
  head: string[]
  row(item: Item): string[]
  /** Printed on stderr if the list is empty. */
  none: string
}

/**
 * Adds a command that talks to the server. Each has `--json`, which prints the result as JSON, lists line by line.
 *
 * @param usage its name and arguments: `show <queue>`
 */
export function serverCommand(
  parent: Command,
  cli: Cli,
  usage: string,
  run: (call: Call<never>, ...args: never[]) => unknown,
): Command {
  const command = parent.command(usage).option('--json', 'print JSON; a list has one object per line')
  return command.action(async () => {
    const { json = false, user, ...flags } = command.opts<{ json?: boolean; user?: string }>()
    await run(callOf(cli, json, user, flags as never), ...(command.processedArgs as never[]))
  })
}

/** `--user`, for the commands that a webhook's history records. */
export function userOption(): Option {
  return new Option(
    '--user <name>',
    "who asks for the change. Webhooks' histories show it, also to the customer (default: no name)",
  )
}

function callOf(cli: Cli, json: boolean, user: string | undefined, flags: never): Call<never> {
  const { io } = cli
  const style = createStyle(io.stdout, io.env)
  const print = (value: object): void => io.stdout.write(`${printableJson(value)}\n`)
  return {
    cli,
    client: connect(io),
    options: { signal: io.signal },
    asUser: { signal: io.signal, user },
    flags,
    style,
    json,
    done(result, line) {
      if (json) print(result)
      else io.stdout.write(`${style.green('✓')} ${line}\n`)
      if ('warning' in result) io.stderr.write(`${cell(result.warning)}\n`)
    },
    show(facts) {
      if (json) return print(facts)
      const { dataText, ...rest } = facts as { dataText?: string }
      const entries = Object.entries(dataText === undefined ? facts : { ...rest, data: jsonLine(dataText) })
      const width = Math.max(...entries.map(([name]) => name.length))
      for (const [name, value] of entries) io.stdout.write(`${name.padEnd(width)}  ${cell(value)}\n`)
    },
    async list({ page, items, limit = Infinity, head, row, none }) {
      const rows: string[][] = []
      let cursor: string | number | null | undefined
      for (let left = limit; cursor !== null && left > 0;) {
        const found = await page({ cursor: cursor as never, limit: Math.min(100, left), signal: io.signal })
        for (const item of items(found)) {
          if (json) print(item)
          else rows.push(row(item))
        }
        left -= items(found).length
        cursor = found.next
      }
      if (rows.length > 0) io.stdout.write(await table(head.map(style.bold), rows))
      else if (!json) io.stderr.write(`${none}\n`)
      if (cursor !== null) io.stderr.write(`There are more: --limit ${limit * 5} shows more of them.\n`)
    },
  }
}

/** Whose events a new webhook or key covers, so that a forgotten `--tenant` is noticed. */
export function forTenants({ tenant }: { tenant: string | null }, style: Style): string {
  return tenant === null ? style.yellow('for all tenants') : `for the tenant ${cell(tenant)}`
}

/** A value as text that is safe for a terminal. */
export function cell(value: unknown): string {
  if (value === null || value === undefined) return '–'
  return printable(typeof value === 'object' ? JSON.stringify(value) : String(value))
}

/** A number, in yellow or red if it needs attention. It gets a plus if it has reached the `limit` of counting. */
export function count(value: number, paint: (text: string) => string, limit = Infinity): string {
  return value > 0 ? paint(`${value}${value >= limit ? '+' : ''}`) : '0'
}
