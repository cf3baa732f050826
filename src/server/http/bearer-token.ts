/** The key in a request. Source: RFC 6750, section 2.1; the scheme is case-insensitive. */
export function bearerToken(header: string | undefined): string | undefined {
  return /^bearer +(\S+) *$/i.exec(header ?? '')?.[1]
}
