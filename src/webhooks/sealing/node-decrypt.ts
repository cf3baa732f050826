import { createDecipheriv, createSecretKey } from 'node:crypto'
import { broken, type CreateDecrypt } from './seal.ts'

/** AES-GCM appends its tag to the ciphertext. */
const tagBytes = 16

/** Decrypts without a promise, because thousands of customers have a secret each. */
export const nodeDecrypt: CreateDecrypt = (keyBytes) => {
  const key = createSecretKey(keyBytes)
  return ({ iv, bytes }, context) => {
    try {
      const decipher = createDecipheriv('aes-256-gcm', key, iv, { authTagLength: tagBytes })
      decipher.setAAD(Buffer.from(context)).setAuthTag(bytes.subarray(-tagBytes))
      return decipher.update(bytes.subarray(0, -tagBytes), undefined, 'utf8') + decipher.final('utf8')
    } catch (error) {
      throw broken(error)
    }
  }
}
