import { expect, it } from 'vitest'
import { readInputs } from './inputs.ts'
import { redact } from './redact.ts'

const onNeon = (host: string): string => `postgres://ada:p%40ss@${host}.eu-west-2.aws.neon.tech/shop`

it.for(['ep-one-1', 'ep-one-1-pooler'])("derives both of Neon's addresses from %s", (host) => {
  expect(readInputs({ HOSTED_DATABASE_URL: onNeon(host), HOSTED_POOLED_URL: '' }).database).toEqual({
    direct: `${onNeon('ep-one-1')}?sslmode=verify-full`,
    pooled: `${onNeon('ep-one-1-pooler')}?sslmode=verify-full`,
  })
})

it("makes up no pooler elsewhere, where the host could be somebody else's", () => {
  expect(
    readInputs({ HOSTED_DATABASE_URL: 'postgres://ep-one-1.db.example/shop' }).database?.pooled,
  ).toBeUndefined()
})

it.for([
  [{ HOSTED_DATABASE_URL: 'postgres:///shop' }, 'HOSTED_DATABASE_URL names no host'],
  [{ HOSTED_POOLED_URL: onNeon('ep-one-1') }, 'needs HOSTED_DATABASE_URL'],
  [{ HOSTED_APP_URL: 'http://shop.example', HOSTED_APP_SECRET: 'key' }, 'must begin with https://'],
  [{ HOSTED_APP_URL: 'https://shop.example' }, 'HOSTED_APP_SECRET must be'],
] as const)('refuses %o', ([env, problem]) => {
  expect(() => readInputs(env)).toThrow(problem)
})

it.for([
  ['password authentication failed for user "ada"', 'password authentication failed for user …'],
  ['permission denied for database shop', 'permission denied for …'],
  ['p@ss, p%40ss and the-key', '…, … and …'],
  ['endpoint ep-one-1 at ep-one-1-pooler.eu-west-2.aws.neon.tech', 'endpoint … at …'],
  ['connect ETIMEDOUT 192.0.2.1:5432 or 2001:db8::1:5432', 'connect ETIMEDOUT … or …'],
  ['no certificate for app.example', 'no certificate for …'],
  ['postgres://bob:other@db.example/x has no role "bob"', '… has no role …'],
  ['getaddrinfo ENOTFOUND other.example', 'getaddrinfo ENOTFOUND …'],
  ["authentication failed for user 'bob'", 'authentication failed for user …'],
  ['no such user: ada', 'no such user: …'],
  ['permission denied for database other', 'permission denied for database …'],
  ['CONNECT_TIMEOUT db.other.example:5432', 'CONNECT_TIMEOUT …'],
  ["is not in the cert's altnames: DNS:one.example, DNS:two", "is not in the cert's altnames: …"],
  ["is not cert's CN: project:instance", "is not cert's CN: …"],
] as const)('redacts %s', ([text, redacted]) => {
  const inputs = readInputs({
    HOSTED_DATABASE_URL: onNeon('ep-one-1'),
    HOSTED_APP_URL: 'https://app.example',
    HOSTED_APP_SECRET: 'the-key',
  })
  expect(redact(text, inputs)).toBe(redacted)
})

it.for([
  ['postgres://db.example/shop?user=shop_owner&password=hunter2', 'shop_owner hunter2'],
  ['postgres://postgres.their-project@db.example/100%', 'their-project "100%"'],
] as const)('redacts the parts of %s', ([HOSTED_DATABASE_URL, text]) => {
  expect(redact(text, readInputs({ HOSTED_DATABASE_URL }))).toBe('… …')
})
