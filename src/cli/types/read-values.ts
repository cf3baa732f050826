import { Readable } from 'node:stream'
import { invalidInput, tooLarge } from '../../base/errors/millrace-error.ts'
import { isObject } from '../../base/json/is-object.ts'
import { checkJson } from '../check-json.ts'
import { placeName, readEntries } from '../files/entries.ts'
import { decodeUtf8, maxValueBytes, type Source } from '../files/source.ts'

/** A value of a file, and what errors call its place. */
export interface Placed {
  value: unknown
  place: string
}

/** The types of a stream have at most 4 MiB. The rest is room for indentation. */
const maxFileBytes = 32 * 1024 * 1024
const maxEntries = 10_000

/** The values of a JSON or YAML file, or the elements of its list. It reads the whole file, so that nothing of a broken one is applied. */
export async function readValues({ chunks }: Source): Promise<Placed[]> {
  const parts: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of chunks) {
    parts.push(chunk)
    if ((bytes += chunk.length) > maxFileBytes) break
  }
  const whole = Buffer.concat(parts)
  if (/^\s*(?:[{[]|$)/.test(String(whole))) return readJson(whole)
  return [await readYaml(whole)].flat().map((value, at) => ({ value, place: `entry ${at + 1}` }))
}

async function readJson(whole: Buffer): Promise<Placed[]> {
  const values: Placed[] = []
  for await (const entry of readEntries({ chunks: Readable.from([whole]), totalBytes: null })) {
    if (entry.end > maxFileBytes) break
    if (values.length === maxEntries)
      throw invalidInput('the file', `is over the limit of ${maxEntries} entries`)
    values.push({ value: checkJson(entry.text, placeName(entry)), place: placeName(entry) })
  }
  if (whole.length > maxFileBytes) throw tooLarge('the file', maxFileBytes)
  return values
}

async function readYaml(whole: Buffer): Promise<unknown> {
  if (whole.length > maxValueBytes) throw tooLarge('the file', maxValueBytes)
  const [text, { parseYAML }] = [decodeUtf8([whole], 'the file'), await import('confbox/yaml')]
  try {
    return asJson(parseYAML(text))
  } catch (error) {
    throw invalidInput(
      'the file',
      `cannot be read as JSON or YAML: ${(error as Error).message.split('\n')[0]}`,
    )
  }
}

/** Expands aliases, of which a few lines can make gigabytes, and the merge key `<<`, which the library leaves as a field. */
function asJson(parsed: unknown): unknown {
  let size = 0
  function merged(value: unknown, name: string): unknown {
    size += 16 + (typeof value === 'string' ? value.length : 0) + name.length
    if (size > maxFileBytes) throw new Error(`its aliases expand it beyond ${maxFileBytes} bytes`)
    if (typeof value === 'number' && !Number.isFinite(value)) throw new Error(`${name} is ${value}`)
    if (Array.isArray(value)) return value.map((item) => merged(item, name))
    if (!isObject(value)) return value
    const entries = Object.entries(value).map(([key, inner]) => [key, merged(inner, key)])
    const { '<<': bases = [], ...own } = Object.fromEntries(entries)
    return { ...Object.assign({}, ...[bases].flat().toReversed()), ...own }
  }
  return merged(parsed, 'a value')
}
