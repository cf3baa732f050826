import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import {
  unknownSettings,
  warnOfMistakenSettings,
  warnOfUnknownSettings,
} from '../../../src/admin/settings/unknown-settings.ts'
import { targetPolicyOf } from '../../../src/webhooks/sending/targets/allowed-targets.ts'
import { checkTargetUrl, isPublicAddress } from '../../../src/webhooks/sending/targets/target-url.ts'
import { sourceOf } from '../../support/source-of.ts'

const allowed = (text: string) => readSettings({ MILLRACE_ALLOWED_TARGETS: text })

describe('MILLRACE_ALLOWED_TARGETS', () => {
  it('is empty by default, and else a list of ranges', () => {
    expect(readSettings({}).allowedTargets).toEqual([])
    expect(allowed(' 10.0.0.0/8, fd00::/8 ,192.168.7.1/32').allowedTargets).toEqual([
      '10.0.0.0/8',
      'fd00::/8',
      '192.168.7.1/32',
    ])
  })

  it.each([
    ['10.0.0.0', 'lacks its length: write 10.0.0.0/32'],
    ['fd00::1', 'lacks its length: write fd00::1/128'],
    ['10.0.0.1/8', 'has bits beyond its length: did you mean 10.0.0.0/8?'],
    ['fd00::1/8', 'has bits beyond its length: did you mean fd00::/8?'],
    ['10.0.0.0/33', 'must end in a length from 0 to 32'],
    ['fd00::/129', 'must end in a length from 0 to 128'],
    ['10.0.0.0/08', 'must end in a length'],
    ['10.0.0.0/', 'must end in a length'],
    ['10.0.0.0/-1', 'must end in a length'],
    ['10.0.0.0/8/8', 'is not a range'],
    ['10.0.0/8', 'is not a range'],
    ['012.0.0.0/8', 'is not a range'],
    ['0x0a.0.0.0/8', 'is not a range'],
    ['[fd00::]/8', 'is not a range'],
    ['example.com/8', 'is not a range'],
    ['10.0.0.0/8,', 'holds "", which is not a range'],
    ['10.0.0.0/8;fd00::/8', 'is not a range'],
    ['receiver:5001', 'or an origin such as http://receiver:5001'],
    ['http://receiver:5001/secret', 'holds "http://receiver:5001/…", which is not an origin'],
    ['http://user:secret@receiver', 'holds "http://…@receiver", which is not an origin'],
    ['http://*.svc', 'is not an origin'],
    ['http://10.0.0.0/8', 'is not an origin'],
    ['http://receiver:0', 'is not an origin'],
    ['http://one http://two', 'is not an origin'],
    ['ftp://receiver', 'is not an origin'],
    ['http://169.254.169.254', 'is a link-local, metadata'],
    ['http://metadata.google.internal.', 'is a link-local, metadata'],
  ])('refuses %s, and says why', (text, problem) => {
    expect(() => allowed(text)).toThrow(
      expect.objectContaining({
        code: 'INVALID_SETTING',
        message: expect.stringContaining(problem),
        details: { setting: 'MILLRACE_ALLOWED_TARGETS' },
      }),
    )
  })

  it('lets exactly those ranges through, over https alone (W6)', () => {
    const policy = targetPolicyOf(allowed('10.1.0.0/16,fd00::/8'))
    const verdict = (url: string): boolean => checkTargetUrl(url, policy).ok
    expect(verdict('https://10.1.2.3/')).toBe(true)
    expect(verdict('https://[fd12::1]/')).toBe(true)
    for (const url of ['http://10.1.2.3/', 'https://10.2.0.1/', 'https://127.0.0.1/', 'https://[fe80::1]/']) {
      expect([url, verdict(url)]).toEqual([url, false])
    }
    // the same address in the clothes of another family
    expect(isPublicAddress('::ffff:10.1.2.3', policy)).toBe(false)
    expect(isPublicAddress('10.1.255.255', policy)).toBe(true)
    expect(isPublicAddress('10.2.0.0', policy)).toBe(false)
  })
})

describe('keys', () => {
  it.each([
    'a'.repeat(16),
    'ab'.repeat(20),
    '1234567890123456',
    'abcdefghijklmnopqrstuvwxyz',
    'passwordpassword',
    'changemechangeme',
    'Change-Me-Please-1234',
    'qwertyuiopasdfgh',
    'letmeinletmeinletmein',
  ])('are refused when they are as easy to guess as %s', (key) => {
    for (const name of ['MILLRACE_ROOT_KEY', 'MILLRACE_ENCRYPTION_KEY', 'MILLRACE_DOORBELL_SECRET']) {
      const value = name === 'MILLRACE_DOORBELL_SECRET' ? key.repeat(2) : key
      const refusal = expect.objectContaining({ code: 'INVALID_SETTING', details: { setting: name } })
      expect(() => readSettings({ [name]: value })).toThrow(refusal)
      expect(() => readSettings({ [name]: value })).toThrow(/is too easy to guess: use a random one/)
    }
  })

  it('are taken when they are random, however short their alphabet', () => {
    for (let times = 0; times < 1000; times++) {
      const key = Buffer.from(crypto.getRandomValues(new Uint8Array(16))).toString('hex')
      expect(readSettings({ MILLRACE_ROOT_KEY: key }).rootKey).toBe(key)
    }
  })

  it.each(['Root-key-0123456789', 'correct horse battery staple'])(
    'are taken when they are like %s',
    (key) => {
      expect(readSettings({ MILLRACE_ROOT_KEY: key }).rootKey).toBe(key)
    },
  )

  it('of earlier days are a list, in which spaces do not count', () => {
    const env = { MILLRACE_PREVIOUS_ENCRYPTION_KEYS: ' first-one , second-one,, ' }
    expect(readSettings(env).previousEncryptionKeys).toEqual(['first-one', 'second-one'])
  })
})

describe('MILLRACE_ENVIRONMENT', () => {
  it.each(['production', 'preview-12', 'pr_7.eu', 'x'.repeat(64)])('W7: takes %s', (name) => {
    expect(readSettings({ MILLRACE_ENVIRONMENT: name }).environment).toBe(name)
  })

  it.each(['-x', 'a b', 'a/b', 'ü', 'a\u0000', 'x'.repeat(65)])('W7: refuses %j', (name) => {
    expect(() => readSettings({ MILLRACE_ENVIRONMENT: name })).toThrow(
      /^MILLRACE_ENVIRONMENT must be 1 to 64/,
    )
  })
})

describe('the environment without MILLRACE_ENVIRONMENT', () => {
  it.each([
    [{ VERCEL_ENV: 'preview' }, 'preview'],
    [{ NETLIFY: 'true', CONTEXT: 'deploy-preview' }, 'deploy-preview'],
    [{ CONTEXT: 'of something else' }, null],
    [{ DENO_TIMELINE: 'git-branch/new/look' }, 'git-branch-new-look'],
    [{ VERCEL_ENV: 'preview', MILLRACE_ENVIRONMENT: 'pr-7' }, 'pr-7'],
    [{ VERCEL_ENV: '' }, null],
  ])('W7: of %j is %s', (env, name) => {
    expect(readSettings(env)).toMatchObject({ environment: name, newDatabaseEnvironment: name })
  })

  it('W7: leaves a database without a name that a platform makes for production', () => {
    const made = (env: object) => readSettings({ ...env }).newDatabaseEnvironment
    expect(made({ VERCEL_ENV: 'production' })).toBeNull()
    expect(made({ MILLRACE_ENVIRONMENT: 'production' })).toBe('production')
  })
})

describe('variables that nothing reads', () => {
  it('are named, with the one that was probably meant', () => {
    const env = {
      MILLRACE_ROOTKEY: 'x',
      MILLRACE_ALLOWED_TARGET: 'x',
      MILLRACE_LEASE: 'x',
      MILLRACE_COLOUR_OF_THE_BARN: 'x',
      MILLRACE_ROOT_KEY: 'x',
      PORT: '1',
      OTHER: 'x',
    }
    expect(unknownSettings(env)).toEqual([
      { name: 'MILLRACE_ALLOWED_TARGET', nearest: 'MILLRACE_ALLOWED_TARGETS' },
      { name: 'MILLRACE_COLOUR_OF_THE_BARN', nearest: null },
      { name: 'MILLRACE_LEASE', nearest: 'MILLRACE_LEASE_MS' },
      { name: 'MILLRACE_ROOTKEY', nearest: 'MILLRACE_ROOT_KEY' },
    ])
  })

  it('are warned of, without their values', () => {
    const lines: string[] = []
    const log = { warn: (facts: object, message: string) => void lines.push(JSON.stringify(facts) + message) }
    warnOfUnknownSettings({ MILLRACE_ROOTKEY: 'hush', MILLRACE_KEY: 'x' }, log)
    expect(lines).toHaveLength(1)
    expect(lines[0]).toContain('Unknown variable MILLRACE_ROOTKEY: did you mean MILLRACE_ROOT_KEY?')
    expect(lines[0]).not.toContain('hush')
  })

  it.each([
    ['MILLRACE_ENVIROMENT', 'MILLRACE_ENVIRONMENT', 'staging'],
    ['MILLRACE_SHCEMA', 'MILLRACE_SCHEMA', 'hooks'],
    ['MILLRACE_EGRES_PROXY', 'MILLRACE_EGRESS_PROXY', 'http://proxy.test:3128'],
  ])('%s is refused, unless it is empty or %s is set too', (name, meant, value) => {
    expect(() => readSettings({ [name]: value })).toThrow(`${name} is not a setting: rename it to ${meant}`)
    expect(readSettings({ [name]: '' })).toEqual(readSettings({}))
    expect(readSettings({ [name]: 'x', [meant]: value })).toEqual(readSettings({ [meant]: value }))
  })

  it.each(['SCHEME', 'SCHEMA_2', 'ENV', 'SERVICE_HOST', 'PORT', 'LOG_LEVL'])(
    "MILLRACE_%s stops nothing, because it can be an app's own, or does no harm",
    (name) => expect(readSettings({ [`MILLRACE_${name}`]: 'x' })).toEqual(readSettings({})),
  )

  it('are none of those that the code reads', () => {
    const files = ['src', 'workers'].flatMap((folder) =>
      readdirSync(folder, { recursive: true, encoding: 'utf8' })
        .filter((name) => name.endsWith('.ts') && name !== 'unknown-settings.ts')
        .map((name) => readFileSync(join(folder, name), 'utf8')),
    )
    const read = files.flatMap((text) => text.match(/MILLRACE_[A-Z_]+/g) ?? [])
    expect(read.length).toBeGreaterThan(20)
    const env = Object.fromEntries(read.map((name) => [name, '']))
    expect(unknownSettings(env)).toEqual([])
  })
})

it.each([
  ['hush-4f9c2a7e1b8d3605 # keep a copy', ['a comment']],
  ['"hush-4f9c2a7e1b8d3605"', ['quotes']],
  ["hush-4f9c#2a7e 1b8d'3605", []],
])('the key %s is used as it is, and the log warns of %j without printing it', (key, mistakes) => {
  const env = { MILLRACE_ENCRYPTION_KEY: key, MILLRACE_ENVIRONMENT: '"production"' }
  const lines: string[] = []
  warnOfMistakenSettings(env, { warn: (facts, message) => lines.push(JSON.stringify(facts) + message) })
  expect(lines).toEqual(
    mistakes.map((what) => expect.stringContaining(`MILLRACE_ENCRYPTION_KEY has ${what}`)),
  )
  expect(lines.join()).not.toContain('hush')
  expect(readSettings(env).encryptionKey).toBe(key)
})

it('every field of Settings is used outside of src/admin/settings', () => {
  const code = sourceOf('src', 'settings') + sourceOf('workers')
  expect(Object.keys(readSettings({})).filter((name) => !new RegExp(`\\b${name}\\b`).test(code))).toEqual([])
})

it('takes MILLRACE_LEASE_MS=auto in any case, and names it when it refuses a value', () => {
  expect(readSettings({ MILLRACE_LEASE_MS: 'AUTO' })).toMatchObject({ hasShortLease: true })
  expect(() => readSettings({ MILLRACE_LEASE_MS: 'short' })).toThrow('from 1000 to 600000, or auto')
})
