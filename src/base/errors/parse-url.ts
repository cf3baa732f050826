/** Undefined if the text is no URL. Not `URL.canParse`: after some thousand calls, Node 20's refuses letters such as "ü". */
export function parseUrl(text: string): URL | undefined {
  try {
    return new URL(text)
  } catch {
    return undefined
  }
}

/** Decodes a part of a URL; undefined: it isn't valid percent-encoded UTF-8. */
export function percentDecoded(text: string): string | undefined {
  try {
    return decodeURIComponent(text)
  } catch {
    return undefined
  }
}

/** Joiners and variation selectors stay after other characters than ASCII, where they are part of a word or an emoji. */
const invisible =
  /(\/\/[^/?#]*@)|(?<!\P{ASCII})\p{Default_Ignorable_Code_Point}+|[\u00ad\u200b\u2060\u2800\ufeff\ufffc\p{Bidi_Control}]/gu

/** A URL without the invisible characters that come along from chats and web pages. Its user and password stay as they are. */
export function pastedUrl(text: string): string {
  return text.replace(invisible, '$1').trim()
}
