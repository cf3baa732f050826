import { hostname } from 'node:os'
import { escapeText } from '../../base/errors/escape-text.ts'

/** The machine's name in ASCII, which every database can store. */
export function hostName(): string {
  return escapeText(hostname())
}

/** A new name for a process that delivers (O1). Containers can share a host name and a process id, so its end is random. */
export function workerName(kind: 'forwarder' | 'app'): string {
  return `${kind}:${hostName()}:${crypto.randomUUID().slice(0, 8)}`
}
