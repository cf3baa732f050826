/**
 * Every integer with fewer digits is exact. Spelled out, because V8 then skips ahead in the text, which `\d{16}` prevents.
 * Digits after a letter or a quote are in a string, such as the `webhookId` of each event.
 */
const longDigits = /\d\d\d\d\d\d\d\d\d\d\d\d\d\d\d\d(?<![\w"]\d{16})/
/** What begins or ends a string, what can't end one, and numbers. */
const tokens = /"|\\.|-?\d[\d.e+-]*/gi

/**
 * Parses users' data for their code. An integer whose digits JavaScript would change becomes a string. What JavaScript
 * has written as a number is still one, because it prints the same digits again.
 *
 * @throws SyntaxError
 */
export function parseData(text: string): unknown {
  const value: unknown = JSON.parse(text)
  if (!longDigits.test(text)) return value
  let isInString = false
  const quoted = text.replace(tokens, (token) => {
    if (token === '"') isInString = !isInString
    return isInString || !/^-?\d{16,}$/.test(token) || String(Number(token)) === token ? token : `"${token}"`
  })
  return quoted.length === text.length ? value : JSON.parse(quoted)
}
