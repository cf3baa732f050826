import { sha256Hex } from '../../postgres/db/sha256-hex.ts'

const alphabet = '0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz'
/** 62^20 is 119 bits, so ids can't be guessed, and never collide. */
const randomCharacters = 20

const tagCharacters = 8

/** The start of a tenant's derived ids. Stored webhooks are found by those, so it must stay as it is. */
async function tenantTag(tenant: string): Promise<string> {
  const hash = await sha256Hex(`tenant ${tenant}`)
  const digits = Array.from({ length: tagCharacters }, (_, at) =>
    Number.parseInt(hash.slice(at * 4, at * 4 + 4), 16),
  )
  return digits.map((digit) => alphabet[digit % alphabet.length]).join('')
}

/** Creates a webhook's id: `wh_` and 20 random letters and digits. */
export function createWebhookId(): string {
  let id = ''
  while (id.length < randomCharacters) {
    for (const byte of crypto.getRandomValues(new Uint8Array(randomCharacters))) {
      // 248 is the largest multiple of 62 below 256; higher values would make some characters more likely
      if (byte < 248 && id.length < randomCharacters) id += alphabet[byte % alphabet.length]
    }
  }
  return `wh_${id}`
}

/** Creates an id from a hash of 64 hexadecimal digits. The same hash always gives the same id. */
export async function webhookIdOf(hash: string, tenant: string | null): Promise<string> {
  let id = tenant === null ? '' : await tenantTag(tenant)
  for (let rest = BigInt(`0x${hash}`); id.length < randomCharacters; rest /= 62n)
    id += alphabet[Number(rest % 62n)]
  return `wh_${id}`
}

/** Whether a text has the format of a webhook's id. */
export function isWebhookId(text: string): boolean {
  return /^wh_[0-9A-Za-z]{20}$/.test(text)
}
