/** The server searches a thousand events for each page. After this many empty pages, we ask the user whether to go on. */
const mostPages = 10

interface DeliveryPage<Delivery> {
  deliveries: Delivery[]
  next: number | null
}

/** Goes on while pages are empty, since what a filter lets through may be far back. */
export async function findDeliveries<Delivery>(
  read: (cursor: number | undefined) => Promise<DeliveryPage<Delivery>>,
  cursor: number | undefined,
): Promise<DeliveryPage<Delivery> & { requests: number }> {
  for (let requests = 1; ; requests++) {
    const page = await read(cursor)
    if (page.deliveries.length > 0 || page.next === null || requests === mostPages)
      return { ...page, requests }
    cursor = page.next
  }
}

/** The more requests a list takes, the less often it is read again. */
export function restOf(pages: readonly { requests: number }[] = []): number {
  return (
    5_000 *
    Math.max(
      1,
      pages.reduce((sum, { requests }) => sum + requests, 0),
    )
  )
}
