import { expect } from 'vitest'
import { isMillraceError } from '../../../../src/base/errors/millrace-error.ts'
import { button } from '../../support/browser.ts'
import type { TestConsole } from '../../support/console.ts'
import type { Arranged, PageAction } from '../support/page-action.ts'

/** Null: there is no such tenant. */
function read({ client }: TestConsole, id: string) {
  return client.tenants
    .get(id)
    .catch((error: unknown) =>
      isMillraceError(error) && error.code === 'NOT_FOUND' ? null : Promise.reject(error),
    )
}

/** The page of a tenant with two events. Somebody else may set its limit, or erase it. */
async function openTenant(
  site: TestConsole,
  id: string,
): Promise<Required<Pick<Arranged, 'page' | 'othersChange' | 'othersDelete'>>> {
  const { tenants } = site.client
  await tenants.put(id, { description: 'Old' })
  await site.client.stream(id).publishMany([1, 2].map((data) => ({ type: 'paid', tenant: id, data })))
  return {
    page: await site.open(`/tenants/${id}`),
    async othersChange() {
      await tenants.put(id, { maxWebhooks: 7 })
      return async () => expect(await read(site, id)).toMatchObject({ maxWebhooks: 7 })
    },
    async othersDelete() {
      await tenants.erase(id)
      return async () => expect(await read(site, id)).toBeNull()
    },
  }
}

/** Returns how often the tenant's links have been revoked. */
async function watchRevocations({ world }: TestConsole, id: string): Promise<() => Promise<number>> {
  await world.sql(`create table public.revoked_${id} ();
    create function public.note_${id}() returns trigger language plpgsql security definer
      as 'begin insert into public.revoked_${id} default values; return null; end';
    create trigger note_${id} after update of links_revoked_at on millrace.tenants
      for each row when (new.name = '${id}') execute function public.note_${id}()`)
  return async () => (await world.sql(`select from public.revoked_${id}`)).length
}

export const actions: PageAction[] = [
  {
    name: 'tenants: add a tenant',
    file: 'pages/tenants/add-tenant.tsx',
    nobodyCan: { delete: 'it is not there yet' },
    async arrange(site, id) {
      const page = await site.open('/tenants')
      await button(page, 'Add tenant').first().click()
      await page.getByLabel('Tenant id').fill(id)
      await page.getByLabel('Description').fill('Mine')
      return {
        page,
        press: button(page, 'Add'),
        done: page.getByText(`Added ${id}.`),
        refused: page.getByText('Exists already.'),
        times: async () => Number((await read(site, id))?.description === 'Mine'),
        async othersChange() {
          await site.client.tenants.put(id, { description: 'Theirs' })
          return async () => expect(await read(site, id)).toMatchObject({ description: 'Theirs' })
        },
      }
    },
  },
  {
    name: 'tenants: edit a tenant',
    file: 'pages/tenants/edit-tenant.tsx',
    async arrange(site, id) {
      const { page, ...others } = await openTenant(site, id)
      await button(page, 'Edit').click()
      await page.getByLabel('Description').fill('Mine')
      return {
        ...others,
        page,
        press: button(page, 'Save'),
        done: page.getByText('Saved.'),
        times: async () => Number((await read(site, id))?.description === 'Mine'),
      }
    },
  },
  {
    name: 'tenants: suspend a tenant',
    file: 'pages/tenants/tenant-actions.tsx',
    async arrange(site, id) {
      const { page, ...others } = await openTenant(site, id)
      await button(page, 'Suspend').click()
      return {
        ...others,
        page,
        press: button(page.getByRole('dialog'), 'Suspend'),
        done: page.getByText(`${id} is suspended.`),
        times: async () => Number(Boolean((await read(site, id))?.suspendedAt)),
      }
    },
  },
  {
    name: 'tenants: resume a tenant',
    file: 'pages/tenants/tenant-actions.tsx',
    async arrange(site, id) {
      await site.client.tenants.suspend(id)
      const { page, ...others } = await openTenant(site, id)
      await button(page, 'Resume').waitFor()
      return {
        ...others,
        page,
        press: button(page, 'Resume'),
        done: page.getByText(`Deliveries to ${id} have resumed.`),
        times: async () => Number((await read(site, id))?.suspendedAt === null),
      }
    },
  },
  {
    name: "tenants: revoke a tenant's links",
    file: 'pages/tenants/tenant-actions.tsx',
    async arrange(site, id) {
      const { page, ...others } = await openTenant(site, id)
      const times = await watchRevocations(site, id)
      await button(page, 'Revoke links').click()
      return {
        ...others,
        page,
        press: button(page.getByRole('dialog'), 'Revoke'),
        done: page.getByText(`The links and tokens of ${id} are revoked.`),
        times,
      }
    },
  },
  {
    name: 'tenants: erase a tenant',
    file: 'pages/tenants/tenant-actions.tsx',
    async arrange(site, id) {
      const { page, othersDelete } = await openTenant(site, id)
      const stream = site.client.stream(id)
      await button(page, 'Erase tenant').click()
      await page.getByText('This deletes 2 events').waitFor()
      return {
        page,
        press: button(page.getByRole('dialog'), 'Erase'),
        done: page.getByText(/was erased\.|Nothing was left to erase/),
        times: async () => Number((await read(site, id)) === null),
        async othersChange() {
          await stream.publish({ type: 'paid', tenant: id, data: 3 })
          return async () => {
            await page.getByText('This deletes 3 events').waitFor()
            expect((await stream.read()).events).toHaveLength(3)
          }
        },
        othersDelete,
      }
    },
  },
]
