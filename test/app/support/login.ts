import { createHmac } from 'node:crypto'
import type { App, AppOptions } from '../../../src/app/entries/node-app.ts'
import { recipeOf, runRecipe } from '../../project/docs/support/run-recipe.ts'

/** The app of "Use your own login". The cookie `role` stands for the user's session. */
export function appOfLoginRecipe(defineApp: (options: AppOptions) => App): Promise<App> {
  async function currentUser({ headers }: Request): Promise<{ role: string } | null> {
    const role = /\brole=(\w+)/.exec(headers.get('cookie') ?? '')?.[1]
    return role === undefined ? null : { role }
  }
  const code = recipeOf('operate/console.md', 'currentUser(request)')
  return runRecipe(code, { defineApp, currentUser }, 'app')
}

/** A webhook of GitHub, signed with this secret. */
export function fromGitHub(secret: string): RequestInit & { headers: Record<string, string> } {
  const body = '{"zen":"Keep it simple."}'
  const headers = {
    'content-type': 'application/json',
    'x-github-event': 'push',
    'x-github-delivery': crypto.randomUUID(),
    'x-hub-signature-256': `sha256=${createHmac('sha256', secret).update(body).digest('hex')}`,
  }
  return { method: 'POST', headers, body }
}
