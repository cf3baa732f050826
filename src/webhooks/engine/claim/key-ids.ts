/** What a worker has beside Millrace's own code. Webhooks that need more are left to other workers. */
export interface WorkerKeys {
  /** The ids of its master keys, which decrypt secrets. Default: none. */
  keyIds?: readonly string[] | undefined
  /** The formats and chat texts in its app's code (W11). Default: none. */
  formatKeys?: readonly string[] | undefined
}

/** The list that full claims and drains take as their key ids. */
export function keyIdsOf({ keyIds = [], formatKeys = [] }: WorkerKeys): string[] {
  return [...keyIds, ...formatKeys]
}
