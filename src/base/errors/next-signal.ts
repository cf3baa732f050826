/**
 * Throws the error again if it is one with which Next.js's `fetch` stops a render, such as to mark a page as dynamic.
 * Next.js doesn't recognize those inside another error, and would fail the build.
 */
export function rethrowNextSignal(error: unknown): void {
  const { digest, code } = Object(error) as Record<string, unknown>
  if (typeof digest === 'string' || code === 'NEXT_STATIC_GEN_BAILOUT') throw error
}
