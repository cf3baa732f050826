// What every entry point of `millrace/app` exports beside `defineApp`.
export type { AsJson } from '../json/as-json.ts'
export type { StandardSchema } from '../json/standard-schema.ts'
export type { PortalLinkOptions } from './links.ts'
export type { SourceOptions } from './source.ts'
export type { AppStream, EventSelection, StoredEvents, StreamOptions, WrittenEvents } from './stream-types.ts'
export type { TableEvents, TableOptions } from './table.ts'
export type { App } from './define-app.ts'
export type { AppOptions } from './platform.ts'
