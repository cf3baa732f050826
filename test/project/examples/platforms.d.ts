// The parts of platforms' packages that examples use. The packages themselves are not installed here.

declare module '@neon/functions' {
  export function waitUntil(work: Promise<unknown>): void
}

declare module '@cloudflare/vitest-plugin' {
  export function cloudflareTest(options: { wrangler: { configPath: string } }): { name: string }
}

declare const Deno: {
  cron(name: string, schedule: string, run: () => Promise<void>): Promise<void>
}

/** What `wrangler types` declares for examples/hono-drizzle-neon. */
interface Env {
  DATABASE_URL: string
  JWT_SECRET: string
}
