import { invalidInput } from '../../base/errors/millrace-error.ts'
import { parseUrl } from '../../base/errors/parse-url.ts'

/** A piece of a message. Its text is never markup. */
export interface Span {
  text: string
  bold: boolean
  /** Where it links to; null: it is no link. */
  url: string | null
}

/** A symbol, so that an event's data can't pose as a rich text. Registered, for other copies of the package. */
const brand = Symbol.for('millrace.richText')

class RichText {
  readonly [brand] = true
  readonly spans: readonly Span[]

  constructor(spans: readonly Span[]) {
    this.spans = spans
  }

  toString(): string {
    return this.spans.map(({ text }) => text).join('')
  }
}

function isRich(value: unknown): value is RichText {
  return typeof value === 'object' && value !== null && brand in value
}

/** A text with bold parts and links, made by {@link rich}. As a string, it is only the text. */
export interface ChatMessage {
  /** Only exists for the compiler. */
  readonly '~rich': true
}

/** Anything but a rich text is plain text. A list that is empty or has a rich text stands for its items. */
export function spansOf(value: unknown): readonly Span[] {
  if (isRich(value)) return joined(value.spans)
  if (Array.isArray(value) && (value.length === 0 || value.some(isRich)))
    return joined(value.flatMap(spansOf))
  return joined([{ text: clean(textOf(value)), bold: false, url: null }])
}

/** Stands for a value while the template is parsed. No clean text has it. */
const slot = '\0'
const markup = /(\*\*|\[[^[\]]*\]\([^()\s]*\))/
/** A longer address could leave no room for the message. */
const maxUrlLength = 1000

/**
 * Writes a message with `**bold**` text and `[links](https://example.com)`. Only the template itself can have markup: the
 * values in it stay text. A value can be another such message, or a list of such messages and texts.
 *
 * A value at the start of an address is taken as it is, and later ones are percent-encoded. If the result is no `http` or
 * `https` URL of at most 1,000 characters, the label is shown without a link. Don't let users choose the
 * value at the start.
 *
 * @example
 * rich`**${data.customer}** has paid [order ${data.id}](https://shop.example.com/orders/${data.id})`
 * @throws INVALID_INPUT if it is called as a function
 */
// Not named `md` or `markdown`: Prettier rewrites templates with those tags.
export function rich(template: TemplateStringsArray, ...values: unknown[]): ChatMessage {
  if (!Array.isArray(template) || !Array.isArray(template.raw))
    throw invalidInput('rich', 'is a tag for templates: write rich`…`, without parentheses')
  const nextValue = (): unknown => values.shift()
  // a part with an invalid escape only has its raw text
  const parts = template.raw.map((raw, index) => clean(template[index] ?? raw))
  const spans: Span[] = []
  let bold = false
  for (const [index, part] of parts.join(slot).split(markup).entries()) {
    if (index % 2 === 0) spans.push(...filled(part, bold, nextValue))
    else if (part === '**') bold = !bold
    else spans.push(linkOf(part, bold, nextValue))
  }
  return new RichText(spans) as never
}

function filled(part: string, bold: boolean, nextValue: () => unknown): Span[] {
  return part.split(slot).flatMap((text, index) => {
    const before = index === 0 ? [] : spansOf(nextValue())
    return [...before.map((span) => ({ ...span, bold: bold || span.bold })), { text, bold, url: null }]
  })
}

function linkOf(part: string, bold: boolean, nextValue: () => unknown): Span {
  const [label = '', address = ''] = part.slice(1, -1).split('](')
  const text = label.replaceAll('**', '').replaceAll(slot, () => clean(textOf(nextValue())))
  const url = webUrl(
    address.replaceAll(slot, (_, at: number) => {
      const value = textOf(nextValue()).toWellFormed()
      return at === 0 ? value : encodeURIComponent(value)
    }),
  )
  return { text: isBlank(text) ? (url ?? '') : text, bold: bold || label.includes('**'), url }
}

/** Without characters that could end a link early, and without a user name, which can pose as the host. */
function webUrl(address: string): string | null {
  const url = parseUrl(address)
  if (!url || !/^https?:$/.test(url.protocol) || url.username !== '' || url.password !== '') return null
  const href = url.href.replace(/[()*\\|`]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`)
  return href.length > maxUrlLength ? null : href
}

/** Not `String` for objects: it throws for data with a field `toString`. */
function textOf(value: unknown): string {
  if (value === null || value === undefined) return ''
  if (typeof value !== 'object' || isRich(value) || value instanceof URL) return String(value)
  return value instanceof Date ? (value.toJSON() ?? '') : JSON.stringify(value)
}

/** Characters that change the writing direction could make the app's own words read as others. */
function clean(text: string): string {
  return text
    .toWellFormed()
    .replace(/\r\n?|[\u2028\u2029]/g, '\n')
    .replace(/[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu, (sign) => ('\n\t'.includes(sign) ? sign : ''))
}

/** Whether nothing of it would be seen. */
export function isBlank(text: string): boolean {
  return !/[^\s\p{Default_Ignorable_Code_Point}]/u.test(text)
}

/** Drops empty spans, and makes one of neighbours that look the same. */
export function joined(spans: readonly Span[]): Span[] {
  const result: Span[] = []
  for (const span of spans) {
    if (span.text === '') continue
    const last = result.at(-1)
    if (last?.url === null && span.url === null && last.bold === span.bold) last.text += span.text
    else result.push({ ...span })
  }
  return result
}
