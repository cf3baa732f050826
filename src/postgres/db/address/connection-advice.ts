const unknownAuthority =
  "the certificate is from a private authority, as on Supabase and RDS: download that authority's certificate, and put its text into MILLRACE_DATABASE_CA, or into `ca` if you create the driver. If you have, it is another authority's, or the file in sslrootcert is not PEM in UTF-8. For a public authority, add sslrootcert=system to the address"

/** Patterns of code and message. `pg` and workerd give most of these errors no code, so only advice depends on them. */
const advice: readonly [RegExp, string][] = [
  [/SELF_SIGNED_CERT|UNABLE_TO_(VERIFY_LEAF|GET_ISSUER)|UnknownIssuer/, unknownAuthority],
  // all that workerd says about a certificate that it doesn't trust
  [
    /^internal error; reference/,
    "if the certificate is from a private authority, as on Supabase and RDS, use Hyperdrive: a Worker can't use MILLRACE_DATABASE_CA",
  ],
  [
    /ERR_TLS_CERT_ALTNAME/,
    'use the host that the certificate names; to check only its authority, add uselibpqcompat=true&sslmode=verify-ca beside MILLRACE_DATABASE_CA or sslrootcert',
  ],
  [
    /server does not support SSL/,
    'turn TLS on for the server. Only if you trust the whole network in between, set sslmode=disable in the address',
  ],
  [
    /no encryption|SSL off|(SSL|TLS)( connection is)? required|connection is insecure/,
    'add sslmode=verify-full to the address',
  ],
  [
    /^(ENOENT|EACCES|EISDIR) .*, (open|read)/,
    "check the path in sslrootcert, sslcert or sslkey. A serverless function lacks such files: put the authority's text into MILLRACE_DATABASE_CA",
  ],
  [/client password must be a/, 'add the password to the address'],
  [
    /ENOTFOUND db\.\w+\.supabase\.co|ENETUNREACH [\da-f]+:[\da-f]*:/,
    "the host may only have IPv6, like Supabase's direct address: use the pooler's",
  ],
  // only the error of several addresses has no message
  [
    /^ETIMEDOUT $/,
    'if the database is far away, give each of its addresses more time: add --network-family-autoselection-attempt-timeout=3000 to NODE_OPTIONS',
  ],
]

/** What to change in the address after a connection has failed, as the end of a message. Empty: nothing is known. */
export function connectionAdvice(error: unknown): string {
  const { code, message } = (error ?? {}) as { code?: unknown; message?: unknown }
  const words = [code, message].filter((part) => typeof part === 'string').join(' ')
  const found = advice.find(([pattern]) => pattern.test(words))
  return found === undefined ? '' : `; ${found[1]}`
}
