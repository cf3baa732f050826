// The example is JavaScript.
declare module '*/hosted/src/millrace.js' {
  export const app: import('millrace/app').App
  export const schema: string
}

declare module '*/hosted/src/routes.js' {
  export const routes: import('hono').Hono
}
