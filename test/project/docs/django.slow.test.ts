// Follows the guide for other languages in a real Django project, whose role has only the guide's grant.
import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { appendFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pg from 'pg'
import { expect, it, onTestFinished } from 'vitest'
import { createClient } from '../../../src/client/client.ts'
import { useApps } from '../../app/support/apps.ts'
import { compiled } from '../../support/compiled.ts'
import { freePort } from '../../support/free-port.ts'
import { isInstalled } from '../../support/installed.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { startReceiver } from '../../support/receiver.ts'
import { blocksOf } from './support/code-blocks.ts'
import { page as examplesReadme, startCopy } from './support/other-languages.ts'
import { recipeOf } from './support/run-recipe.ts'
import { guide, run, runCurl, untilReady } from './support/webhook-guides.ts'

const python = '/usr/bin/python3'
const hasDjango = isInstalled(
  'python3 with Django, psycopg2 and requests',
  spawnSync(python, ['-c', 'import django, psycopg2, requests']).status === 0,
)
const django = [python, '-m', 'django']
const settings = { DJANGO_SETTINGS_MODULE: 'settings' }
const apps = useApps()
/** The guide, and the pages that have its rarer recipes. */
const pages = [`docs/${guide}`, 'docs/reference/sql.md', examplesReadme]

const models = `from django.db import models
class Invoice(models.Model):
    customer = models.TextField()
    cents = models.IntegerField()
    paid = models.BooleanField(default=False)
    event_offset = models.BigIntegerField(null=True)
`

/** Writes the reader's project, and adds each sample to the file that its first line names. */
function writeProject({ hostname, port, username, password, pathname }: URL): string {
  const folder = mkdtempSync(join(tmpdir(), 'millrace-django-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  mkdirSync(join(folder, 'shop/templates'), { recursive: true })
  const add = (file: string, code: string): void => appendFileSync(join(folder, file), code)
  const NAME = pathname.slice(1)
  const database = {
    ENGINE: 'django.db.backends.postgresql',
    HOST: hostname,
    PORT: port,
    USER: username,
    PASSWORD: password,
    NAME,
  }
  add('shop/__init__.py', '')
  add('shop/models.py', models)
  add('shop/urls.py', 'urlpatterns = []')
  add(
    'settings.py',
    `SECRET_KEY = "test"
ALLOWED_HOSTS = ["testserver"]
INSTALLED_APPS = ["shop"]
ROOT_URLCONF = "shop.urls"
TEMPLATES = [{"BACKEND": "django.template.backends.django.DjangoTemplates", "APP_DIRS": True}]
DATABASES = {"default": ${JSON.stringify(database)}}
`,
  )
  for (const { code } of pages.flatMap(blocksOf)) {
    const file = /^(?:#|<!--) (\S+\.(?:py|html))\s/.exec(code)?.[1]
    if (file !== undefined) add(file, code.replace('millrace_template', NAME))
  }
  return folder
}

it.runIf(hasDjango)("the guide's test passes, also after a test that has committed events", async () => {
  const template = await createMigratedDatabase()
  onTestFinished(() => template.drop())
  const folder = writeProject(new URL(template.url))
  appendFileSync(
    join(folder, 'shop/tests.py'),
    `
from django.test import TransactionTestCase
class Committing(TransactionTestCase):
    setUp = PayTest.setUp
    def test_1_leaves_events(self):
        pay(Invoice.objects.create(customer="other", cents=1))
    test_2_publishes = PayTest.test_publishes
class Deferring(TestCase):
    setUp = PayTest.setUp
    def test_publishes_on_commit(self):
        with connection.cursor() as cursor:
            cursor.execute("select millrace.publish_on_commit('events', 'late', '1', tenant => 'org_123')")
        self.assertEqual(new_events(), [("late", "org_123", None, 1)])
`,
  )
  expect(await run(['bash', '-c', `${django.join(' ')} test 2>&1 || true`], settings, folder)).toMatch(
    /Ran 4 tests.*\n\nOK/,
  )
})

const firstMonth = `
import django, json, os, types
django.setup()
from django.db import connection, transaction
from django.test import RequestFactory
from shop import direct, events, views
from shop.models import Invoice

with connection.schema_editor() as editor:
    editor.create_model(Invoice)
direct.publish_to(os.environ["ID"], "note.sent", {}, "org_123")
undone, paid = [Invoice.objects.create(customer="org_123", cents=cents) for cents in (1, 2)]
with transaction.atomic():
    events.pay(undone)
    transaction.set_rollback(True)
events.pay(paid)
request = RequestFactory().get("/")
page = views.event_types(request).content.decode()
request.user = types.SimpleNamespace(is_authenticated=True, customer="org_123")
print(json.dumps({"page": page, "portal": views.portal(request).url}))
`

it.runIf(hasDjango)(
  'a Django project ships webhooks, and each recipe works',
  { timeout: 120_000 },
  async () => {
    const receiver = await startReceiver()
    const db = new pg.Client(apps.url())
    await db.connect()
    const role = `shop_${randomBytes(4).toString('hex')}`
    onTestFinished(async () => {
      await receiver.close()
      await db.query(`drop owned by ${role}; drop role ${role}`).finally(() => db.end())
    })
    await db.query(`create role ${role} login password 'secret'; create schema shop authorization ${role};
    alter role ${role} set search_path = shop; set search_path = shop;
    ${recipeOf(guide, 'grant usage').replaceAll('shop', role)}`)
    const folder = writeProject(Object.assign(new URL(apps.url()), { username: role, password: 'secret' }))

    const PORT = String(await freePort())
    const url = `http://127.0.0.1:${PORT}`
    const millrace = `"${process.execPath}" "${compiled('src/cli/main.ts')}"`
    const shell = (text: string, from = guide): string =>
      `cd "${folder}"\n${recipeOf(from, text).replace('8787', PORT).replaceAll('npx millrace', millrace)}`
    const start = shell('openssl').replace(/^.* serve /m, 'printf %s "$MILLRACE_ROOT_KEY" >root-key; exec $&')
    await untilReady(url, startCopy(['bash', '-ec', start], { DATABASE_URL: apps.url(), PORT }))
    const steps = [
      shell('/v1/keys'),
      shell('ops.example'),
      shell('-X PUT', `../${examplesReadme}`),
      'printf %s "$MILLRACE_KEY"',
    ]
    const printed = await runCurl(steps.join('\n'), {
      RECEIVER: receiver.url,
      MILLRACE_ROOT_KEY: readFileSync(join(folder, 'root-key'), 'utf8'),
    })
    const key = printed.split('\n').at(-1)!
    const client = createClient({ url, key })
    const add = (tenant: string, path: string) =>
      client.webhooks.create({ stream: 'events', tenant, url: receiver.url + path })
    const env = {
      ...settings,
      MILLRACE_URL: url,
      MILLRACE_KEY: key,
      ID: (await add('org_123', '/chosen')).id,
    }

    const { page, portal } = JSON.parse(await run([python, '-c', firstMonth], env, folder))
    expect(page).toMatch(/<h2>invoice.paid<[^]*paid in full[^]*&quot;cents&quot;: 4200/)
    const customer = createClient({ url, key: portal.split('#token=')[1] })
    expect((await customer.webhooks.list()).webhooks).toHaveLength(2)

    const statuses = recipeOf(guide, 'shop_invoice')
    const delivered = { id: 2, state: 'delivered' }
    await expect
      .poll(async () => (await db.query(statuses)).rows)
      .toMatchObject([delivered, delivered, { id: 1, state: null }])
    const raw = `from shop.models import Invoice; print([i.state for i in Invoice.objects.raw("""${statuses}""")])`
    expect(await run([...django, 'shell', '-c', raw], env, folder)).toBe("['delivered', 'delivered', None]\n")
    const bodiesAt = (path: string): { type: string }[] =>
      receiver.requests.filter((one) => one.path === path).map(({ body }) => JSON.parse(String(body)))
    await expect
      .poll(() =>
        bodiesAt('/chosen')
          .map(({ type }) => type)
          .toSorted(),
      )
      .toEqual(['invoice.paid', 'note.sent'])
    expect(bodiesAt('/customer.example/hooks')).toMatchObject([{ data: { id: 2, cents: 2 } }])

    receiver.answer(({ path }) => ({ status: path === '/gone' ? 410 : 200 }))
    const plainSql = recipeOf(guide, "tenant => 'org_123'")
    async function loseEndpoint(tenant: string): Promise<string> {
      const { id } = await add(tenant, '/gone')
      await db.query(plainSql.replace('org_123', tenant))
      await expect.poll(() => client.webhooks.get(id)).toMatchObject({ state: 'disabled' })
      return id
    }
    const webhookId = await loseEndpoint('org_123')
    await expect
      .poll(() => bodiesAt('/ops.example/alerts'))
      .toMatchObject([{ type: 'webhook.disabled', tenant: 'org_123', data: { webhookId } }])

    await db.query(plainSql.replace('4200', '"42.00"'))
    await expect(run(['bash', '-c', shell('types check', 'reference/sql.md')], env)).rejects.toMatchObject({
      code: 1,
      stdout: expect.stringContaining('/cents'),
    })
  },
)
