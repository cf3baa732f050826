/** The options of {@link welcome}. */
export interface WelcomeFacts {
  port: number
  rootKey: string
  database: string
  /** The connection string of an embedded Postgres. */
  databaseUrl?: string | undefined
  /** A login link; null: the console isn't built. */
  link: string | null
  /** A login link to the page of an example. */
  example?: string | undefined
  /** The user can press Enter to open it. */
  opens: boolean
}

/**
 * The text that a development server prints when it is running: its addresses, and how to see a first delivery.
 */
export function welcome(facts: WelcomeFacts): string[] {
  const { port, rootKey, database, databaseUrl, link, example, opens } = facts
  const [links, first] = example ? ['links are', 'the example'] : ['link is', 'it']
  return [
    '',
    'Millrace is running.',
    '',
    ...(example ? [`  example   ${example}`] : []),
    ...(link === null ? [] : [`  console   ${link}`]),
    `  API       http://localhost:${port}`,
    `  key       ${rootKey}`,
    `  database  ${database}`,
    ...(databaseUrl === undefined ? [] : [`            ${databaseUrl}`]),
    '',
    ...(link === null
      ? []
      : [`The ${links} valid for an hour.${opens ? ` Press Enter to open ${first}.` : ''}`]),
    'Deliveries show up below. Press Ctrl-C to stop. Your data is kept.',
    '',
  ]
}
