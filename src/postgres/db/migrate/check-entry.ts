// The entry point of `millrace/check-migrations`.
export { assertMigrated } from './check-migrations.ts'
