/** Writes characters as `\u{2190}`, which every encoding has. @param characters default: all but ASCII */
export function escapeText(text: string, characters: RegExp = /[^\0-\x7f]/gu): string {
  return text.replace(characters, (character) => `\\u{${character.codePointAt(0)!.toString(16)}}`)
}

/** The same JSON value in ASCII. Postgres stores it in every encoding, but may refuse to look into it. */
export function asciiJson(json: string): string {
  return json.replace(/[^\0-\x7f]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)
}
