// Unpacks the files that scripts/page-files.mjs has packed. The package runs this on every runtime, and has to answer
// at once, which rules out both Node's zlib and DecompressionStream. It trusts its input: the build checks each file.

/** @typedef {(count: number) => number} ReadBits */
/** @typedef {(table: Uint16Array) => number} ReadSymbol */

const orderOfLengths = [16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15]
const endOfBlock = 256

/**
 * @param {string} packed raw DEFLATE (RFC 1951), in base64
 * @param {number} size the bytes of the text
 * @returns {string}
 */
export function inflate(packed, size) {
  // `peek` reads ahead
  const input = `${atob(packed)}  `
  const output = new Uint8Array(size)
  let bit = 0
  let end = 0
  /** At least the next 17 bits. */
  const peek = () => {
    const at = bit >> 3
    return (
      (input.charCodeAt(at) | (input.charCodeAt(at + 1) << 8) | (input.charCodeAt(at + 2) << 16)) >> (bit & 7)
    )
  }
  /** @type {ReadBits} */
  const read = (count) => {
    const value = peek() & ((1 << count) - 1)
    bit += count
    return value
  }
  /** @type {ReadSymbol} */
  const next = (table) => {
    const found = table[peek() & (table.length - 1)]
    bit += found & 15
    return found >> 4
  }
  while (end < size) {
    const kind = read(3) >> 1
    if (kind === 0) {
      read(-bit & 7)
      // the length, and then its complement
      for (let left = read(16) & ~read(16); left > 0; left--) output[end++] = read(8)
      continue
    }
    const [symbols, distances] = (kind === 1 ? fixedLengths() : readLengths(read, next)).map(tableOf)
    for (let symbol = next(symbols); symbol !== endOfBlock; symbol = next(symbols)) {
      if (symbol < endOfBlock) {
        output[end++] = symbol
        continue
      }
      const length = symbol === 285 ? 258 : 3 + withExtraBits(symbol - 257, 2, read)
      const distance = 1 + withExtraBits(next(distances), 1, read)
      for (const stop = end + length; end < stop; end++) output[end] = output[end - distance]
    }
  }
  return new TextDecoder().decode(output)
}

/**
 * @param {number} code of a length or a distance
 * @param {number} width each 2 ** width codes have one more extra bit
 * @param {ReadBits} read
 */
function withExtraBits(code, width, read) {
  const extra = (code >> width) - 1
  return extra <= 0 ? code : ((code - (extra << width)) << extra) + read(extra)
}

/** @returns {number[][]} the lengths of the codes for symbols, and for distances */
function fixedLengths() {
  return [Array(288).fill(8).fill(9, 144, 256).fill(7, 256, 280), Array(30).fill(5)]
}

/**
 * @param {ReadBits} read
 * @param {ReadSymbol} next
 * @returns {number[][]} as {@link fixedLengths}
 */
function readLengths(read, next) {
  const symbols = read(5) + 257
  const distances = read(5) + 1
  const ofLengths = Array(19).fill(0)
  for (const place of orderOfLengths.slice(0, read(4) + 4)) ofLengths[place] = read(3)
  const table = tableOf(ofLengths)
  const lengths = []
  while (lengths.length < symbols + distances) {
    const code = next(table)
    if (code < 16) lengths.push(code)
    else if (code === 16) lengths.push(...Array(3 + read(2)).fill(lengths.at(-1)))
    else lengths.push(...Array(code === 17 ? 3 + read(3) : 11 + read(7)).fill(0))
  }
  return [lengths.slice(0, symbols), lengths.slice(symbols)]
}

/**
 * @param {number[]} lengths of each symbol's Huffman code
 * @returns {Uint16Array} for any next bits, their symbol times 16, plus the length of its code
 */
function tableOf(lengths) {
  const longest = Math.max(...lengths)
  const table = new Uint16Array(1 << longest)
  for (let length = 1, code = 0; length <= longest; length++, code *= 2)
    for (let symbol = -1; (symbol = lengths.indexOf(length, symbol + 1)) >= 0; code++) {
      let reversed = 0
      for (let place = 0; place < length; place++) reversed = reversed * 2 + ((code >> place) & 1)
      for (let at = reversed; at < table.length; at += 1 << length) table[at] = symbol * 16 + length
    }
  return table
}
