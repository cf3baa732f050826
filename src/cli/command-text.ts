import { printable } from './printable.ts'

/**
 * A command to copy into a shell, such as `millrace tenants resume 'Acme Inc.'`.
 *
 * @param command without values from elsewhere
 * @param value its last argument, a single line; quoted if a shell would change it
 */
export function commandText(command: string, value: string): string {
  const quoted = /^[\w.,:@%+/-]+$/.test(value) ? value : `'${value.replaceAll("'", String.raw`'\''`)}'`
  return `millrace ${command} ${value.startsWith('-') ? '-- ' : ''}${Array.from(quoted, spelled).join('')}`
}

/** A character between single quotes. A shell doesn't read the escapes of `printable`, so it gets the bytes instead. */
function spelled(character: string): string {
  if (printable(character) === character) return character
  const bytes = Array.from(Buffer.from(character), (byte) => `\\${byte.toString(8)}`)
  return `'"$(printf '${bytes.join('')}')"'`
}
