/** The texts of a sent request, in English. */
export const requestWords = {
  request: 'Request',
  headers: 'Headers',
  body: 'Body',
  exactBody: 'Exact body',
  hiddenHelp: '*** stands for a secret, which is not stored.',
  cut: (kib: number) => `The whole body was sent. Only its first ${kib} KiB are stored.`,
}
