import { logoUrl } from '../base.ts'

const pauseMs = 1_000
/** A server that ends can leave a request without an answer for good. */
const patienceMs = 5_000

/**
 * Loads code that a page needs now. It can be missing while the server restarts, and for good once the server has
 * another version, whose files have other names. The page then begins anew where it is, as soon as the server answers.
 *
 * @param wanted for code that is loaded early: resolves when the code is needed. The page doesn't begin anew before that,
 *   so typed text isn't lost.
 * @param probeUrl something that each version of the server has
 */
export async function fromServer<Module>(
  load: () => Promise<Module>,
  wanted?: () => Promise<void>,
  probeUrl: string = logoUrl,
): Promise<Module> {
  try {
    return await load()
  } catch {
    while (!(await answers(probeUrl))) await new Promise((resolve) => setTimeout(resolve, pauseMs))
    await wanted?.()
    location.reload()
    return new Promise(() => {})
  }
}

function answers(url: string): Promise<boolean> {
  return fetch(url, {
    cache: 'no-store',
    headers: { accept: 'text/html, */*' },
    signal: AbortSignal.timeout(patienceMs),
  }).then(
    ({ ok }) => ok,
    () => false,
  )
}
