// Writes .oxlintrc.json: the general rules, and which folder may import which, from one table. `npm run lint`
// runs it first.
import { readdirSync, writeFileSync } from 'node:fs'

/** The groups of src and their folders, from the bottom up. No folder may import one of a later group. */
const groups = {
  base: ['errors', 'names', 'ports', 'json', 'api'],
  postgres: ['schema', 'db', 'wakes', 'embedded', 'gateway'],
  events: ['event-types', 'streams', 'table-changes'],
  webhooks: ['signing', 'sealing', 'sending', 'engine', 'registry', 'inbound', 'chat'],
  work: ['queues', 'steps', 'schedules', 'jobs', 'consumers', 'locks', 'node-ts-bus'],
  admin: ['keys', 'tenants', 'health', 'settings', 'findings'],
  server: ['http', 'mcp'],
  runtime: ['doorbell', 'drains', 'host', 'edge', 'node'],
  // what users call lies in src itself
  '': ['client', 'react', 'app', 'cli'],
}

/** The folders of the delivery engine, from the bottom up. One may only import types from a later one. */
const engineLayers = ['limits', 'claim', 'attempt', 'read', 'save', 'lane']

/** The folders that everything working on the database may import. */
const ground = ['errors', 'names', 'json', 'schema', 'db', 'ports', 'api']
/** The folders that send webhooks. */
const webhooks = ['signing', 'sealing', 'sending', 'engine', 'registry']
/** The folders with the features themselves. */
const inner = [
  ...ground,
  'keys',
  'event-types',
  'streams',
  'queues',
  'locks',
  'schedules',
  ...webhooks,
  'tenants',
  'health',
  'steps',
  'jobs',
  'consumers',
  'inbound',
  'table-changes',
]

/** The folders that can be combined into an app on any platform. */
const outer = [...inner, 'settings', 'http', 'wakes', 'doorbell', 'drains']

/** Each folder, and the folders that it may import. All others are forbidden. */
const mayImport = {
  errors: [],
  ports: ['errors'],
  json: ['errors'],
  names: ['errors'],
  schema: ['errors', 'names', 'api'],
  // the types that the server and its clients share
  api: ['errors', 'names'],
  db: ['errors', 'names', 'json', 'schema', 'ports'],
  'event-types': ground,
  streams: [...ground, 'event-types'],
  // a queue can have a target, which receives its messages like a webhook
  queues: [...ground, 'streams', ...webhooks],
  locks: ['errors', 'names', 'schema', 'db', 'ports'],
  keys: ['errors', 'names', 'schema', 'db', 'api', 'streams'],
  schedules: [...ground, 'streams', 'queues'],
  // receivers use it, also in browsers
  signing: ['errors', 'json'],
  sealing: [...ground, 'streams', 'signing'],
  sending: [...ground, 'streams', 'signing', 'sealing'],
  engine: [...ground, 'streams', 'signing', 'sealing', 'sending'],
  registry: [...ground, 'streams', ...webhooks],
  // the runs of jobs: their steps, signals and results
  steps: [...ground, 'streams', 'queues'],
  // what an app declares, and how its handlers get their messages
  jobs: [...ground, 'event-types', 'streams', 'queues', 'schedules', ...webhooks, 'steps'],
  // those that Millrace runs
  consumers: [...ground, 'streams', 'queues', 'steps', 'jobs'],
  inbound: [...ground, 'streams', ...webhooks],
  'table-changes': [...ground, 'streams'],
  tenants: [...ground, ...webhooks, 'streams'],
  // what doctor, the metrics and the console report about a whole database
  health: [...ground, 'streams'],
  wakes: ['errors', 'db', 'ports'],
  doorbell: ['errors', 'json', 'ports'],
  settings: ['errors', 'names', 'schema', 'db', ...webhooks],
  // the checks of `millrace doctor` that a deployed app can run too
  findings: [...inner, 'settings'],
  http: inner,
  // short runs that do a forwarder's work
  drains: inner,
  // the endpoint for AI agents, an option of the app
  mcp: [...inner, 'settings', 'http'],
  // formats for Slack and Discord, which only an app's own code imports
  chat: ['errors', 'json', 'api', 'streams', ...webhooks],
  'node-ts-bus': [...ground, 'queues', 'wakes'],
  client: ['errors', 'json', 'api', 'ports'],
  // hooks over `millrace/live`
  react: ['client', 'errors'],
  embedded: ['errors', 'ports'],
  gateway: ['errors', 'ports', 'db'],
  // puts Millrace together, in the same way for every runtime
  host: outer,
  // builds apps for platforms without processes, so it may not import what only works on Node
  edge: [...outer, 'host'],
  // builds apps for Node, used by workers/ and the command line
  node: [...outer, 'host', 'mcp', 'embedded', 'gateway', 'edge'],
  // an app that is declared in one file, and its adapters
  app: [...outer, 'findings', 'host', 'edge', 'node', 'embedded', 'client'],
  cli: [...outer, 'findings', 'embedded', 'gateway', 'client', 'node'],
}
/** The folders that connect to a database, and so may import a driver. */
const wiring = new Set(['db', 'edge', 'node', 'app', 'cli'])
const rooms = Object.values(groups).flat()
/** The folders whose files may all import Node's modules. */
const nodeRooms = new Set(['cli', 'embedded', 'gateway', 'node'])
/** Other files that may import them, beside those named `node-*.ts`. */
const nodeFiles = { db: ['drivers/**'], ports: ['system-ports.ts'] }

/** @param {string} room */
function groupOf(room) {
  return Object.keys(groups).find((group) => groups[group].includes(room))
}

/** @param {string} room */
function pathOf(room) {
  return ['src', groupOf(room), room].filter(Boolean).join('/')
}

function restrict(patterns) {
  return { 'eslint/no-restricted-imports': ['error', { patterns }] }
}

const noNode = {
  regex: '^node:',
  message: 'only files that run on Node may import node: modules',
}
const noDrivers = { regex: 'db/drivers/', message: 'only workers, cli, node and edge import a driver' }
const noLibrary = { regex: '\\.\\./(millrace|store)\\.ts$', message: 'the library is above every group' }
const noReact = { regex: '^react($|/)', message: 'React is optional: only src/react imports it' }
const noWiring = { regex: '(^|/)workers/', message: 'workers are programs: nothing imports them' }

function arrows(room) {
  const forbidden = rooms.filter((other) => other !== room && !mayImport[room].includes(other))
  return [
    {
      // a folder of the same group is `../folder/`, and one of another group `../../group/folder/`
      regex: `\\.\\./((${Object.keys(groups).filter(Boolean).join('|')})/)?(${forbidden.join('|')})/`,
      message: `${pathOf(room)} may import ${mayImport[room].join(', ') || 'nothing'}`,
    },
    ...(wiring.has(room) ? [] : [noDrivers]),
    ...(groupOf(room) === '' ? [] : [noLibrary]),
    ...(room === 'react' ? [] : [noReact]),
    noWiring,
  ]
}

/** @param {number} height of a layer of the engine */
function noHigherLayer(height) {
  // the files beside the layers are above all of them
  const higher = [...engineLayers.slice(height + 1).map((layer) => `${layer}/`), '[^/]+$']
  return {
    regex: `^\\.\\./(${higher.join('|')})`,
    allowTypeImports: true,
    message: `the engine's layers are, from the bottom up: ${engineLayers.join(', ')}`,
  }
}

/**
 * The console is a web page. It may use the package like any user, and reach the server only with the client.
 */
const consoleArrows = [
  {
    regex: '/src/',
    message: 'the console may only import millrace/client, millrace/errors and millrace/webhooks',
  },
  {
    group: ['@tanstack/react-query', '@mantine/core'],
    importNames: ['useMutation', 'Modal'],
    message: 'use useAction and Dialog from parts, which have the guards',
  },
  noNode,
]

const config = {
  $schema: './node_modules/oxlint/configuration_schema.json',
  plugins: ['typescript', 'unicorn', 'oxc', 'import', 'vitest'],
  categories: { correctness: 'error', suspicious: 'error', perf: 'error' },
  rules: {
    'typescript/no-explicit-any': 'error',
    'typescript/consistent-type-imports': 'error',
    'eslint/no-console': 'error',
    // helpers that assert are named expect…; a suite that runs against several targets has a variable as its name
    'vitest/valid-title': ['error', { ignoreTypeOfDescribeName: true }],
    'eslint/no-await-in-loop': 'off',
    'eslint/no-shadow': 'off',
    'eslint/no-underscore-dangle': 'off',
    'import/no-cycle': 'error',
    'import/no-named-as-default-member': 'off',
    'import/no-unassigned-import': 'off',
    'unicorn/no-array-sort': 'off',
    'unicorn/prefer-add-event-listener': 'off',
    'unicorn/require-post-message-target-origin': 'off',
    'unicorn/consistent-function-scoping': 'off',
    // copying a set is useful if the loop changes it
    'unicorn/no-useless-spread': 'off',
    'oxc/no-map-spread': 'off',
    'eslint/no-unmodified-loop-condition': 'off',
    // contract suites expect different results by capability, property tests by case
    'vitest/no-conditional-expect': 'off',
    'vitest/require-to-throw-message': 'off',
    // `describeInTurns` passes its own `it`
    'vitest/no-standalone-expect': [
      'error',
      { additionalTestBlockFunctions: ['it', 'it.each', 'it.for', 'it.inEveryWay', 'it.inEveryWay.for'] },
    ],
    'vitest/valid-expect': ['error', { maxArgs: 2 }],
    'vitest/expect-expect': [
      'error',
      {
        assertFunctionNames: [
          'expect',
          'expect*',
          'assert*',
          'fc.assert',
          '*.verify',
          '*.waitFor*',
          '*.until',
          'waitFor*',
        ],
      },
    ],
  },
  overrides: [
    {
      files: ['console/src/**'],
      plugins: ['typescript', 'unicorn', 'oxc', 'import', 'react', 'jsx-a11y'],
      rules: {
        ...restrict(consoleArrows),
        'react/react-in-jsx-scope': 'off',
        'react/exhaustive-deps': 'error',
        'react/no-danger': 'error',
        // keyboard users must be able to focus what scrolls
        'jsx-a11y/no-noninteractive-tabindex': 'off',
        // for key events that bubble up from the rows of a list
        'jsx-a11y/no-noninteractive-element-interactions': 'off',
        // the login has one field
        'jsx-a11y/no-autofocus': 'off',
        // mistakes a table cell for a control; the tests check this with axe
        'jsx-a11y/control-has-associated-label': 'off',
        // an <output> can't contain block elements
        'jsx-a11y/prefer-tag-over-role': 'off',
      },
    },
    {
      files: ['**/src/**/*.ts'],
      rules: {
        'eslint/no-restricted-properties': [
          'error',
          {
            object: 'Date',
            property: 'now',
            message: 'it can jump when the clock is set: use Clock.now',
          },
        ],
        // the rules for other ways to write Date.now()
        'unicorn/prefer-date-now': 'error',
      },
    },
    ...rooms.flatMap((room) => [
      { files: [`**/${pathOf(room)}/**/*.ts`], rules: restrict([...arrows(room), noNode]) },
      {
        files: (nodeRooms.has(room) ? ['**'] : ['**/node-*.ts', ...(nodeFiles[room] ?? [])]).map(
          (files) => `${pathOf(room)}/${files}`,
        ),
        rules: restrict(arrows(room)),
      },
    ]),
    ...engineLayers.map((layer, height) => ({
      files: [`**/${pathOf('engine')}/${layer}/*.ts`],
      rules: restrict([...arrows('engine'), noNode, noHigherLayer(height)]),
    })),
    {
      // elsewhere, a circle passes if one of its imports is of a type
      files: ['src/app/**', 'src/work/steps/**'],
      rules: { 'import/no-cycle': ['error', { ignoreTypes: false }] },
    },
    {
      files: [
        'scripts/**',
        'console/*.mjs',
        'src/cli/**',
        'src/runtime/node/**',
        'workers/**',
        'test/**/run.ts',
        'bench/**',
        'examples/**',
        'test/project/platform-builds/apps/**',
      ],
      rules: { 'eslint/no-console': 'off' },
    },
    {
      // NestJS injects by the types of parameters, and its modules are empty classes
      files: ['examples/nestjs/**'],
      rules: { 'typescript/consistent-type-imports': 'off', 'typescript/no-extraneous-class': 'off' },
    },
  ],
  ignorePatterns: ['dist/**', 'test/support/fixtures/**', 'drizzle/**'],
}

/**
 * What lies in src or in a group, and has no rule: it could import anything.
 *
 * @param {string} folder
 * @returns {string[]}
 */
function unlistedIn(folder) {
  return readdirSync(new URL(`../${folder}`, import.meta.url), { withFileTypes: true }).flatMap((entry) => {
    const path = `${folder}/${entry.name}`
    if (folder === 'src' && Object.hasOwn(groups, entry.name)) return unlistedIn(path)
    const hasRule =
      ['src/millrace.ts', 'src/store.ts'].includes(path) || rooms.some((room) => pathOf(room) === path)
    return hasRule || entry.name.startsWith('.') ? [] : [path]
  })
}

/** @param {string} room */
function heightOf(room) {
  return Object.keys(groups).indexOf(groupOf(room))
}

const problems = [
  ...unlistedIn('src').map((path) => `Add ${path} to mayImport and groups in scripts/lint-rules.mjs`),
  ...rooms.flatMap((room) =>
    mayImport[room]
      .filter((other) => heightOf(other) > heightOf(room))
      .map((other) => `${pathOf(room)} may not import ${pathOf(other)}, which is in a higher group`),
  ),
]
if (problems.length > 0) {
  console.error(problems.join('\n'))
  process.exit(1)
}
writeFileSync(new URL('../.oxlintrc.json', import.meta.url), `${JSON.stringify(config, null, 2)}\n`)
