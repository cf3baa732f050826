/** Workers read as much. It includes interim responses, so that these can't go on without end. */
const maxHeadBytes = 128 * 1024

const statusLine = /^HTTP\/(\d(?:\.\d)?)[ \t]+([1-9]\d\d)(?!\d)/i
/** Source: RFC 9110, section 5.6.2. */
const token = /^[!#$%&'*+\-.^_`|~0-9a-z]+$/
/** A whole, final head with nothing to mend or trim, as nearly all servers send it. */
const usualHead = /^HTTP\/1\.1 [2-5]\d\d [ -~]*\r\n(?:[\w-]+: [!-~][ -~]*(?<! )\r\n)*\r\n/
// oxlint-disable-next-line no-control-regex -- it finds them
const controlCharacters = /[\u0000-\u0008\u000a-\u001f\u007f]/g

/**
 * The status and the headers of an HTTP/1 response, read as they arrive. It needs a status line, and nothing else:
 * whatever else breaks the rules is mended or skipped, and makes the head `isFlawed`.
 */
export class ResponseHead {
  /** `cut`: it is too long, and the rest isn't read. `foreign`: it doesn't begin with a status line. */
  state: 'reading' | 'whole' | 'cut' | 'foreign' = 'reading'
  /** Never that of an interim response. 0: none has come yet. */
  status = 0
  /** Such as `1.1`. */
  version = ''
  /** Names are in lower case. */
  readonly headers: [name: string, value: string][] = []
  isFlawed = false
  /** An interim response has come, so the server has got the request. */
  hasInterim = false
  #isInterim = false
  /** The start of a line whose end hasn't come yet. */
  #pending = ''
  #bytes = 0

  /** Takes a piece of the response, and returns how many of its bytes belong to the head. */
  read(chunk: Buffer): number {
    const piece = chunk.toString('latin1')
    if (this.#bytes === 0 && piece.length <= maxHeadBytes && usualHead.test(piece))
      return this.#readUsual(piece)
    let at = 0
    while (this.state === 'reading' && at < chunk.length) {
      const lineEnd = piece.indexOf('\n', at)
      const end = lineEnd === -1 ? chunk.length : lineEnd + 1
      const text = this.#pending + piece.slice(at, end)
      this.#bytes += end - at
      this.#pending = lineEnd === -1 ? text : ''
      at = end
      if (this.#bytes > maxHeadBytes) this.state = this.status === 0 ? 'foreign' : 'cut'
      else if (lineEnd !== -1) this.#readLine(text)
      else if (this.status === 0 && !this.#isInterim && !mayBeStatusLine(text)) this.state = 'foreign'
    }
    return at
  }

  /** The value of the first header with this name. */
  first(name: string): string | undefined {
    return this.headers.find((header) => header[0] === name)?.[1]
  }

  /** The values of all headers with this name, joined by commas. */
  all(name: string): string | undefined {
    let joined: string | undefined
    for (const header of this.headers)
      if (header[0] === name) joined = joined === undefined ? header[1] : `${joined},${header[1]}`
    return joined
  }

  #readUsual(text: string): number {
    this.state = 'whole'
    this.version = '1.1'
    this.status = Number(text.slice(9, 12))
    let at = text.indexOf('\n') + 1
    for (let end; (end = text.indexOf('\r', at)) > at; at = end + 2) {
      const colon = text.indexOf(':', at)
      this.headers.push([text.slice(at, colon).toLowerCase(), text.slice(colon + 2, end)])
    }
    return (this.#bytes = at + 2)
  }

  #readLine(text: string): void {
    const given = text.slice(0, text.endsWith('\r\n') ? -2 : -1)
    const line = given.replace(controlCharacters, ' ')
    if (line !== given || !text.endsWith('\r\n')) this.isFlawed = true
    if (this.#isInterim) this.#isInterim = line !== ''
    else if (this.status === 0) this.#readStatus(line)
    else if (line === '') this.state = 'whole'
    else this.#readHeader(line)
  }

  #readStatus(line: string): void {
    if (line === '') return void (this.isFlawed = true)
    const [, version = '', code] = statusLine.exec(line) ?? []
    // after a 101, the connection speaks another protocol
    if (code === undefined || code === '101') return void (this.state = 'foreign')
    if (code.startsWith('1')) return void (this.#isInterim = this.hasInterim = true)
    this.status = Number(code)
    this.version = version
  }

  #readHeader(line: string): void {
    const colon = line.indexOf(':')
    const name = line.slice(0, Math.max(colon, 0)).toLowerCase()
    if (token.test(name)) return void this.headers.push([name, trimmed(line.slice(colon + 1))])
    this.isFlawed = true
    const last = this.headers.at(-1)
    // a line that begins with a space continues the one before it
    if (last !== undefined && /^[ \t]/.test(line)) last[1] = continued(last[1], trimmed(line))
    else if (token.test(name.trim())) this.headers.push([name.trim(), trimmed(line.slice(colon + 1))])
  }
}

/** Other protocols may never send a line break. */
function mayBeStatusLine(start: string): boolean {
  return start === '\r' || 'HTTP/'.startsWith(start.slice(0, 5).toUpperCase())
}

/** Not `trim`, which also removes the byte 0xA0, a part of many characters in UTF-8. */
function trimmed(value: string): string {
  let [start, end] = [0, value.length]
  while (value[start] === ' ' || value[start] === '\t') start++
  while (end > start && (value[end - 1] === ' ' || value[end - 1] === '\t')) end--
  return value.slice(start, end)
}

/** It doesn't read the value so far, which would take quadratic time for thousands of lines. */
function continued(value: string, more: string): string {
  return value === '' || more === '' ? value + more : `${value} ${more}`
}
