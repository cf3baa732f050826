import type { Locator, Page } from 'playwright-core'
import type { TestConsole } from '../../support/console.ts'

/** Something that a page changes at the server. Each has an entry in `../lists`. */
export interface PageAction {
  name: string
  /** Below `console/src`: the file with its `useAction`, `useCountFirst` or `<Action`, or the one that gives it to `<Bulk`. */
  file: string
  /** Why it has no `othersChange` or `othersDelete`. */
  nobodyCan?: { change?: string; delete?: string }
  /** Makes a subject of its own, with `id` in its name, and brings a page to the last press. */
  arrange(site: TestConsole, id: string): Promise<Arranged>
}

export interface Arranged {
  page: Page
  /** What sends it. */
  press: Locator
  /** What the page shows only once it has worked. */
  done: Locator
  /** What a form says beside a field if it refuses. Other refusals are alerts. */
  refused?: Locator
  /** What it says offline, if it has to read before it sends anything. */
  unsent?: Locator
  /** How often it has happened, as the server has it. */
  times(): Promise<number>
  /** Somebody else changes the subject, or takes the name of what is to be added. Returns the assertion that their change stands. */
  othersChange?(): Promise<() => Promise<void>>
  /** Somebody else deletes the subject. Returns the assertion that it is still gone. */
  othersDelete?(): Promise<() => Promise<void>>
}
