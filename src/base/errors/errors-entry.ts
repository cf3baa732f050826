// The entry point of `millrace/errors`.
export { isMillraceError, MillraceError, type JsonSafe, type MillraceErrorOptions } from './millrace-error.ts'
