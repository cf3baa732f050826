// The tables in the default schema, for drizzle-kit, which looks for them among a module's exports. Only CommonJS can export
// them without listing each. They are sorted, as the exports of an ES module are, because generated files follow their order.
const { defineTables } = require('../src/postgres/schema/tables.ts')

const tables = defineTables()
for (const name of Object.keys(tables).toSorted()) exports[name] = tables[name]
