// The entry point of `millrace/ports`.
export { createSystemPorts } from './system-ports.ts'
