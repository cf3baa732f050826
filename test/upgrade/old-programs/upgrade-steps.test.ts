import { describe, expect, it } from 'vitest'
import { root } from '../../project/docs/support/code-blocks.ts'
import { namesGone, readReference, type Name } from './support/reference-names.ts'
import { missingForNames, missingForSamples, stepsSince } from './support/upgrade-steps.ts'

describe("a change of today's reference", () => {
  const today = readReference(root)

  function goneAfter(file: string, from: string | RegExp, to: string): Name[] {
    const changed = today[file]!.replace(from, to)
    expect(changed).not.toBe(today[file])
    return namesGone(today, { ...today, [file]: changed })
  }

  it.each<[string, string | RegExp, Name]>([
    ['webhooks.md', '### webhooks.create', { name: 'webhooks.create' }],
    ['webhooks.md', '| `ordering`', { name: 'ordering', of: 'webhooks.create' }],
    ['webhooks.md', /(?<=^`change` takes .*)`rateLimit`/m, { name: 'rateLimit', of: 'webhooks.update' }],
    ['webhooks.md', '| `failingSince`', { name: 'failingSince', in: 'webhooks.md' }],
    ['streams.md', '| `hmac.header`', { name: 'hmac.header', in: 'an option' }],
    [
      'endpoints-streams.md',
      '### GET /v1/streams/:stream/search',
      { name: 'GET /v1/streams/:stream/search' },
    ],
    ['endpoints-streams.md', '| `?wait`', { name: '?wait', of: 'GET /v1/streams/:stream/events' }],
    ['endpoints-streams.md', ', or `offsets`', { name: 'offsets', in: 'a response' }],
    ['endpoints.md', /(?<=^\| LockState .*), held/m, { name: 'held', in: 'LockState' }],
    ['cli.md', '### millrace tail', { name: 'millrace tail' }],
    ['cli.md', '| `--from-line`', { name: '--from-line', of: 'millrace publish' }],
    ['cli.md', '-k, ', { name: '-k', of: 'millrace publish' }],
    ['errors.md', '| `LEASE_LOST`', { name: 'LEASE_LOST', in: 'errors.md' }],
    ['settings.md', ', `MILLRACE_POLL_MAX_MS`', { name: 'MILLRACE_POLL_MAX_MS', in: 'settings.md' }],
  ])('loses a name if %s loses %s', (file, text, name) => {
    const pages = { [file]: today[file]! }
    const gone = namesGone(pages, { [file]: today[file]!.replace(text, '') })
    expect(gone).toContainEqual(name)
    expect(gone.filter(({ of }) => of === name.name)).toEqual([])
  })

  it.each<[string, string, string | RegExp, string]>([
    ['rewords the descriptions', 'webhooks.md', /(?<=^\| `.*\| )[^|\n]+ \|$/gm, 'Other `words`. |'],
    ['rewords the settings', 'settings.md', /(?<=^\| `.*\| )[^|\n]+ \|$/gm, 'other `words` |'],
    ['rewords a row that is no setting', 'settings.md', '| `export NAME=value`', '| an export'],
    ['rewords a heading', 'webhooks.md', '### Status of a webhook', '### The status'],
    ['adds an option', 'cli.md', '| `--from-line`', '| `--new` | flag | off | New. |\n$&'],
    [
      'moves an option into a list',
      'cli.md',
      /^\| `--from-line`.*/m,
      'It also takes these options of [a](#a): `--from-line`.',
    ],
  ])('loses none if it %s', (_, file, from, to) => {
    expect(goneAfter(file, from, to)).toEqual([])
  })
})

describe('an upgrade step', () => {
  const released =
    '## 1.2.0 (2030-01-01)\n\n`keys.list` takes `limit`. <!-- breaks README.md:7 -->\n```ts\n```\n'
  const stepsIn = (text: string): string[] => stepsSince('1.2.0', `# Changelog\n\n${text}\n${released}`)
  const option = [{ name: 'limit', of: 'keys.list' }]
  const sample = new Map([['README.md:7', ['error TS2339']]])
  const code = '```ts\nkeys.list()\n```'

  it.each(['## Unreleased', '## 1.3.0 (2030-02-01)'])('counts under "%s"', (heading) => {
    const comment = '<!-- breaks docs/keys.md:3\n  README.md:7 -->'
    const steps = stepsIn(`${heading}\n### Keys\n\`keys.list\` has no \`limit\`.\n${code}\n${comment}`)
    expect([...missingForNames(option, steps), ...missingForSamples(sample, steps)]).toEqual([])
  })

  it.each([
    ['only an earlier release names it', ''],
    ['it has no backticks', '### Keys\nkeys.list has no limit.'],
    ['it is that of another call', '### Jobs\n`job.list` has no `limit`.\n### Keys\n`keys.list` is faster.'],
    [
      'it is in another item of the list',
      '### Lists\n- `job.list` has no `limit`.\n- `keys.list` is faster.',
    ],
    ['it is a part of another name', '### Keys\n`keys.list` has no `limitMs`.'],
  ])('is missing for an option if %s', (_, text) => {
    expect(missingForNames(option, stepsIn(text))).toEqual([
      expect.stringContaining('add an upgrade step to CHANGELOG.md that names `limit` and `keys.list`'),
    ])
  })

  it.each([
    ['only an earlier release names it', ''],
    ['the step has no code', '### Keys\n<!-- breaks README.md:7 -->'],
    ['only another item has code', `### Keys\n- One <!-- breaks README.md:7 -->\n- Two\n${code}`],
    ['the step names another sample', `### Keys\n${code}\n<!-- breaks README.md:70 -->`],
  ])('is missing for a sample if %s', (_, text) => {
    expect(missingForSamples(sample, stepsIn(text))).toEqual([
      expect.stringMatching(/with <!-- breaks README.md:7 -->\nerror TS2339$/),
    ])
  })

  it("can't be told from the old ones without the last release's heading", () => {
    expect(() => stepsSince('1.1.0', released)).toThrow('no heading for 1.1.0')
  })
})
