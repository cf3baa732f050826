// The entry point of `millrace/settings`.
export type { DoorbellSettings, Environment, McpSettings, Settings, SleepSettings } from './settings.ts'
export { readSettings } from './settings.ts'
