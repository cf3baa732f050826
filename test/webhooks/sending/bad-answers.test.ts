import { createServer, type AddressInfo } from 'node:net'
import { afterEach, describe, expect, it } from 'vitest'
import { collectAnswer, cleanLine } from '../../../src/webhooks/sending/answer-text.ts'
import { createCancel } from '../../../src/webhooks/sending/cancel.ts'
import { createFetchSender } from '../../../src/webhooks/sending/fetch-sender.ts'
import { hideIn } from '../../../src/webhooks/sending/hide-credentials.ts'
import { createNodeSender } from '../../../src/webhooks/sending/node-sender.ts'

const closing: (() => Promise<void> | void)[] = []
afterEach(async () => {
  for (const close of closing.splice(0)) await close()
})

/** The address of a server that answers every request with this text. */
async function answering(text: string | Buffer): Promise<string> {
  const server = createServer((socket) => {
    socket.on('error', () => {})
    socket.once('data', () => socket.end(text))
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  closing.push(() => void server.close())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
}

describe('an answer that is not HTTP', () => {
  it.each(['000', '042', '099'])('with the status %s is told as such, in words', async (status) => {
    const url = await answering(`HTTP/1.1 ${status} Odd\r\ncontent-length: 0\r\n\r\n`)
    const sender = createNodeSender({ policy: { allowInsecure: true } })
    closing.push(() => sender.close())
    const request = { url, headers: {}, body: '{}', timeoutMs: 20_000, cancel: createCancel() }
    const result = await sender.send(request)
    expect(result).toMatchObject({ kind: 'error', reason: 'protocol' })
    expect(result).toMatchObject({ message: expect.not.stringMatching(/assert|expression|falsy/i) })
  })
})

describe('the text of an answer', () => {
  const bidi = '\u061c\u200e\u200f\u202a\u202b\u202c\u202d\u202e\u2066\u2067\u2068\u2069'

  it('is kept without control characters, those that turn the direction of writing among them', () => {
    const answer = collectAnswer()
    answer.add(new TextEncoder().encode(`a${bidi}b\0\u001b\u0085c\td\nשלום 😀`))
    expect(answer.text()).toBe('abc\td\nשלום 😀')
    expect(cleanLine(`a${bidi}b`)).toBe('a b')
  })
})

describe('an answer that names a charset', () => {
  const latin1 = (text: string): Buffer => Buffer.from(text, 'latin1')
  function read(charset: string, ...chunks: Buffer[]): string {
    const answer = collectAnswer()
    for (const chunk of chunks) answer.add(chunk)
    return answer.text(`text/html; Charset=${charset}`)
  }

  it.for([createNodeSender, createFetchSender])('is decoded by sender %#', async (create) => {
    const head = 'HTTP/1.1 500 Oops\r\ncontent-type: text/plain;charset=ISO-8859-1\r\ncontent-length: 8'
    const url = await answering(latin1(`${head}\r\n\r\nungültig`))
    const options = { policy: { allowInsecure: true }, ...(create === createFetchSender && { fetch }) }
    const sender = create(options)
    closing.push(() => sender.close())
    const request = { url, headers: {}, body: '{}', timeoutMs: 20_000, cancel: createCancel() }
    expect(await sender.send(request)).toMatchObject({ body: 'ungültig' })
  })

  it.for([
    ['"windows-1251"', Buffer.from('cef8e8e1eae03a2031', 'hex'), 'Ошибка: 1'],
    ['Shift_JIS', Buffer.from('83478389815b', 'hex'), 'エラー'],
    ['utf-16', Buffer.from('\ufeffОшибка 1', 'utf16le'), 'Ошибка 1'],
    ['utf-16', Buffer.from('\ufeffОшибка 1', 'utf16le').swap16(), 'Ошибка 1'],
    ['utf-8', Buffer.from('\ufeffОшибка 1', 'utf16le'), 'Ошибка 1'],
    ['windows-1252', latin1('\x935 \x80\x94'), '“5 €”'],
    ['iso-8859-1', Buffer.from('really UTF-8: ü'), 'really UTF-8: ü'],
    ['unknown', latin1('aüb'), 'a\ufffdb'],
  ] as const)('is readable with %s', ([charset, bytes, text]) => {
    expect(read(charset, bytes)).toBe(text)
  })

  it('stays within 16 KiB', () => {
    expect(read('latin1', latin1(`a${'ü'.repeat(20_000)}`))).toBe(`a${'ü'.repeat(8_191)}`)
  })

  it('still has its credentials hidden, whether it repeats their bytes or encodes them again', () => {
    const password = 'große-Straße-42'
    for (const charset of ['latin1', 'windows-1251', 'shift_jis', 'gbk', 'utf-16'])
      expect(hideIn(read(charset, latin1('ungültig: '), Buffer.from(password)), [password])).toMatch(
        /: \*\*\*$/,
      )
    expect(hideIn(read('latin1', latin1(`«${password}»`)), [password])).toBe('«***»')
    expect(hideIn(read('latin1', Buffer.from('\ufeff'), latin1(password)), [password])).toMatch(/\*\*\*$/)
    expect(hideIn(read('windows-1252', latin1('pass\x80word')), ['pass€word'])).toBe('***')
    expect(hideIn(read('utf-16le', Buffer.from(password, 'utf16le')), [password])).toBe('***')
  })
})
