/** As long as the alert `webhook.failing` waits. A shorter outage is often a deploy, and ends by itself. */
const outageMs = 30 * 60_000

/** The colour of a webhook whose attempts all fail: red once it is disabled, or has failed for long. */
export function failingTone(
  { state, failingSince }: { state: string; failingSince: string | null },
  now: number,
): 'warn' | 'bad' {
  return state === 'disabled' || now - Date.parse(failingSince ?? '') >= outageMs ? 'bad' : 'warn'
}
