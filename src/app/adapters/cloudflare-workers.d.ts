// What we use of workerd's own module. Cloudflare's package of types would replace Node's globals.
declare module 'cloudflare:workers' {
  export const env: object
  /** @throws outside an invocation */
  export function waitUntil(promise: Promise<unknown>): void
}
