// The pages of the manual in their order, for the site and for llms.txt. Run `npm run docs:code` after a change.

/** A page of the manual. */
export interface Page {
  text: string
  /** Its address on the site. */
  link: string
  /** What llms.txt says about it. */
  about: string
}

/** A group of the sidebar. */
export interface Section {
  text: string
  items: Page[]
  collapsed?: boolean
}

const page = (link: string, text: string, about: string): Page => ({ text, link, about })

export const sidebar: Section[] = [
  {
    text: 'Send webhooks',
    items: [
      page('/start/install', 'Install', 'add Millrace to an app, and start it'),
      page('/events/publish', 'Publish events', 'store an event in your own transaction'),
      page('/webhooks/', 'Register an endpoint', "send a customer's events to their URL"),
      page('/webhooks/verify', 'Verify a webhook', 'check the signature in a receiver'),
      page('/webhooks/retries', 'Retries and order', 'what happens when an endpoint fails'),
      page('/webhooks/recover', 'Recover', 'find out what failed, and send it again'),
      page('/webhooks/portal', 'Customer portal', 'a page where customers manage their endpoints'),
      page('/webhooks/test', 'Test your webhooks', 'check what your code sends, without a server'),
      page('/deploy/', 'Deploy', 'who delivers, and the steps for each platform'),
      page('/operate/production', 'Operate', 'keys, alerts and upkeep in production'),
    ],
  },
  {
    text: 'More on webhooks',
    items: [
      page(
        '/webhooks/for-customers',
        'For your customers',
        'a page to give to whoever receives your webhooks',
      ),
      page('/start/how-it-works', 'How it works', 'offsets, LISTEN and polling, forwarders and drains'),
      page('/start/hono-drizzle-neon', 'Hono, Drizzle and Neon', 'a whole Worker, from schema to deploy'),
      page(
        '/webhooks/any-language',
        'Django, Rails or Go',
        'publish in your transaction with SQL, test it, join the deliveries, and read a stream',
      ),
      page('/webhooks/settings-page', 'Your own settings page', 'record who changes an endpoint there'),
      page('/webhooks/authentication', 'Authentication', 'passwords, tokens and OAuth 2 for endpoints'),
      page('/webhooks/formats', 'Formats', 'your own payloads and signatures'),
      page('/webhooks/slack-and-discord', 'Slack and Discord', 'post events and alerts to a channel'),
    ],
  },
  {
    text: 'Events',
    items: [
      page('/events/schemas', 'Schemas', 'typed and validated events'),
      page(
        '/events/consumers',
        'Consumers',
        'keep a table current from a stream, exactly once, and rebuild it',
      ),
      page('/events/live-updates', 'Live updates', 'subscribe to a stream from a web page'),
      page('/events/providers', 'Webhooks from providers', 'receive those of Stripe, GitHub and others'),
      page('/events/table-changes', 'Table changes', 'turn inserts, updates and deletes into events'),
      page('/events/ai-agents', 'AI agents', 'let agents read and subscribe over MCP'),
    ],
  },
  {
    text: 'Platforms',
    items: [
      page(
        '/deploy/service',
        'As a service',
        'the Worker, a forwarder and curl, for backends in any language',
      ),
      page(
        '/deploy/deploy-service',
        'Service and forwarder',
        'its settings, Cloudflare, a VM and Docker Compose',
      ),
      page('/deploy/cloudflare', 'Cloudflare Workers', 'bindings, Durable Objects and frameworks'),
      page('/deploy/vercel', 'Vercel and Next.js', 'routes, the queue and the cron'),
      page('/deploy/node', 'Node servers', 'Express, Hono and other frameworks; web and worker processes'),
      page(
        '/advanced/serverless',
        'Serverless on any platform',
        'Netlify, AWS Lambda, Deno, Neon Functions, and how invocations work',
      ),
      page('/deploy/database', 'Your database', 'poolers, TLS, and migrations beside yours'),
      page('/deploy/sleep', 'Let the database sleep', "the doorbell, and Neon's free plan"),
      page('/deploy/environments', 'Environments', 'previews, database branches, deploys and rollbacks'),
      page(
        '/deploy/footprint',
        'What it puts into a database',
        'for whoever approves it: contents, rights, idle cost and removal',
      ),
    ],
  },
  {
    text: 'Operations',
    items: [
      page('/operate/console', 'The console', 'open it, and use your own login'),
      page('/operate/monitoring', 'Monitoring', 'alerts, metrics, logs and traces'),
      page('/operate/retention', 'How long data is kept', 'retention, clean-up, and erasures'),
      page('/operate/troubleshooting', 'Troubleshooting', 'symptoms and error messages, with their fixes'),
      page(
        '/operate/backups',
        'Backups, moves and failovers',
        'the commands, lost commits, and lost encryption keys',
      ),
      page(
        '/operate/hardening',
        'Harden and tune',
        'a new encryption key, database roles, private networks, a fixed IP address and memory',
      ),
      page('/operate/upgrade', 'Upgrade', 'the steps, security notices, and what stays compatible'),
    ],
  },
  {
    text: 'Choosing',
    items: [
      page('/choosing/', 'Alternatives', 'when to use Millrace or another tool, and common questions'),
      page(
        '/choosing/performance',
        'Performance and costs',
        'measured rates, scaling, and what it costs to run',
      ),
      page('/choosing/migrate-webhooks', 'Migrate webhooks', 'keep your sender, and run it as a job'),
      page(
        '/choosing/import-webhooks',
        'Import endpoints',
        'replace your sender with a format and the portal',
      ),
      page('/choosing/migrate-svix', 'From Svix or Outpost', 'export endpoints, import them, and switch'),
    ],
  },
  {
    text: 'Jobs',
    collapsed: true,
    items: [
      page('/start/first-job', 'Your first job', 'declare, send and run a background job'),
      page('/jobs/', 'Background jobs', 'send a job now, later, or in your transaction'),
      page('/jobs/retries', 'Retries and failures', 'attempts, backoff, timeouts, crashes, failure hooks'),
      page('/jobs/concurrency', 'Concurrency and rate limits', 'for a job, for each key, or shared by jobs'),
      page('/jobs/deduplication', 'Deduplication', 'dedupe keys and debouncing'),
      page('/jobs/schedules', 'Schedules', 'cron jobs and time zones'),
      page('/jobs/events', 'Jobs from events', 'run a job for each event of a stream'),
      page('/jobs/steps', 'Steps', 'durable workflows that sleep, wait for signals and call other jobs'),
      page('/jobs/fan-out', 'Fan-out', 'start many runs, and collect their results'),
      page('/jobs/cancel', 'Cancel a run', 'by id, by event, or at a deadline'),
      page('/jobs/result', 'Wait for a result', 'send a job, and await what it returns'),
      page('/jobs/status', 'Status of a run', "show a run's state and result in your app"),
      page('/jobs/progress', 'Progress and output', "stream a run's output to a page, also with React"),
      page('/jobs/rename', 'Rename a job', 'or rewrite it, without losing or repeating an event'),
      page(
        '/jobs/troubleshooting',
        'Monitor and troubleshoot',
        'logs, alerts, and runs that fail or never start',
      ),
      page('/jobs/testing', 'Testing', 'test jobs with `millrace/testing`'),
    ],
  },
  {
    text: 'Migrate jobs',
    collapsed: true,
    items: [
      page(
        '/choosing/migrate-jobs',
        'Migrate jobs',
        'cut over from another tool, and replace its admin page',
      ),
      page('/choosing/migrate-bullmq', 'From BullMQ', 'what each option of BullMQ and Bull becomes'),
      page('/choosing/migrate-pg-boss', 'From pg-boss', 'what each option and policy becomes'),
      page('/choosing/migrate-graphile-worker', 'From Graphile Worker', 'tasks, job keys and the crontab'),
      page('/choosing/migrate-inngest', 'From Inngest', 'also from Trigger.dev and QStash'),
    ],
  },
  {
    text: 'Advanced',
    collapsed: true,
    items: [
      page('/advanced/library', 'The low-level library', '`createMillrace`: streams, consumers and locks'),
      page('/advanced/queues', 'Queues and workers', 'messages without `defineApp`'),
      page('/deploy/nestjs', 'NestJS', 'jobs in providers, Prisma, a worker, tests and shutdown'),
      page('/deploy/kubernetes', 'Kubernetes', 'manifests, pools of workers, and scaling to zero with KEDA'),
      page('/advanced/other-frameworks', 'Other frameworks', 'Astro, Koa, hapi and `node:http`'),
      page('/advanced/growing', 'Grow beyond one machine', 'each ceiling and its remedy'),
      page('/advanced/citus', 'Citus', 'Millrace beside your distributed tables'),
      page('/advanced/node-ts-bus', '@node-ts/bus', 'Millrace as its transport'),
    ],
  },
  {
    text: 'Reference',
    items: [
      page('/reference/streams', 'Streams', 'the calls and options of streams, sources and event types'),
      page(
        '/reference/webhooks',
        'Webhooks',
        'the calls and options of webhooks, the portal, tenants and receivers',
      ),
      page('/reference/jobs', 'Jobs', 'the calls and options of jobs and steps'),
      page('/reference/consumers', 'Consumers', 'the calls and options of consumers'),
      page('/reference/http', 'HTTP API', 'API keys, scopes, idempotency keys, and the filters of webhooks'),
      page('/reference/endpoints', 'HTTP endpoints', 'where each route is, and the objects in responses'),
      page(
        '/reference/endpoints-streams',
        'Streams over HTTP',
        'the routes of streams, consumers, event types and sources',
      ),
      page(
        '/reference/endpoints-webhooks',
        'Webhooks over HTTP',
        'the routes of webhooks, deliveries and tenants',
      ),
      page('/reference/endpoints-jobs', 'Jobs over HTTP', 'the routes of jobs and runs'),
      page(
        '/reference/endpoints-queues',
        'Queues over HTTP',
        'the routes of queues, topics, schedules, locks and channels',
      ),
      page(
        '/reference/endpoints-server',
        'Administration over HTTP',
        'the routes of API keys, tokens, AI agents and the server',
      ),
      page('/reference/cli', 'Command line', 'each command, with an example and its options'),
      page('/reference/app', 'The app', '`defineApp`, `start`, middleware, schemas and `testApp`'),
      page('/reference/settings', 'Settings', 'all environment variables'),
      page('/reference/import', 'Import files', 'columns, fields and file formats of `millrace import`'),
      page('/reference/limits', 'Limits', 'sizes, counts and durations'),
      page(
        '/reference/process',
        'In your process',
        'what Millrace changes there, and which middleware it works with',
      ),
      page('/reference/forwarder', 'Takeovers and the doorbell', 'rare delays, and how to wake a forwarder'),
      page('/reference/errors', 'Error codes', 'each code, its HTTP status, and whether to retry'),
      page('/reference/guarantees', 'Guarantees', 'what holds through crashes, deploys and failovers'),
      page('/reference/security', 'Security', "what Millrace protects against, and what it doesn't"),
      page('/reference/sql', 'SQL', 'public functions and views'),
      page(
        '/reference/managing-webhooks',
        'Managing webhooks',
        'list, change, limit, test and delete endpoints',
      ),
      page(
        '/reference/signatures',
        'Signatures',
        'other languages, public keys, and how a signature is made',
      ),
      page(
        '/reference/recovery',
        'Rules for recovery',
        'the other ways to send events again, to skip them, and to pause',
      ),
      page('/reference/portal', 'Rules for the portal', 'links, branding, embedding, and what customers see'),
      page(
        '/reference/deliveries',
        'Rules for deliveries',
        'when retries come, other schedules, emails to customers, and receipts',
      ),
      page(
        '/reference/transactions',
        'Rules for transactions',
        "each ORM, idempotency keys, Drizzle's batch, and calls that wait",
      ),
      page('/reference/retention', 'Rules for retention', 'each kind of data, and what an erasure reaches'),
      page('/reference/postgres', 'Rules for Postgres', 'connections, settings, failovers and lost commits'),
      page('/reference/runs', 'Rules for runs', 'cancellation, endings and fairness'),
      page(
        '/reference/steps',
        'Rules for steps',
        'parallel steps, transactions, savepoints and changed code',
      ),
      page(
        '/reference/attempts',
        'Rules for attempts',
        'what counts as an attempt, and rare cases of retries',
      ),
      page('/reference/environments', 'Rules for environments', 'active deployments, copies and names'),
      page(
        '/reference/monitoring',
        'What monitoring counts',
        'stuck work, readers that are behind, logs and metrics',
      ),
      page(
        '/reference/modules',
        'Modules and bundlers',
        'entry points, TypeScript, package managers, and installing from git',
      ),
      page('/reference/init', 'What init does', 'the files, scripts and settings that `init` writes'),
      page('/reference/glossary', 'Glossary', "Millrace's terms"),
    ],
  },
]
