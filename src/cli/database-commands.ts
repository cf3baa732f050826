// The commands that work on the database are loaded together. Loaded one by one, they would split the build into dozens of files.
export { runAdopt } from './run-adopt.ts'
export { runBackfill } from './run-backfill.ts'
export { runChange, runList } from './run-deployments.ts'
export { checkGrants, printGrants } from './run-grants.ts'
export { runMigrate } from './run-migrate.ts'
export { runReseal } from './run-reseal.ts'
