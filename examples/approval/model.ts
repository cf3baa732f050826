import { setTimeout as sleep } from 'node:timers/promises'

/** Stands in for a language model: it is slow, and never gives the same answer twice. */
export async function askModel(
  question: string,
  signal: AbortSignal,
): Promise<string> {
  await sleep(Number(process.env.MODEL_MS ?? 5_000), undefined, { signal })
  return `Thanks for asking "${question}" Your reference is ${crypto.randomUUID().slice(0, 8)}.`
}
