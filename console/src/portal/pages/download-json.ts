/** Saves a value as a file. The browser replaces what a file's name can't have. */
export function downloadJson(name: string, value: unknown): void {
  const file = new Blob([`${JSON.stringify(value, null, 2)}\n`], { type: 'application/json' })
  const href = URL.createObjectURL(file)
  Object.assign(document.createElement('a'), { href, download: name }).click()
  // Safari only reads it after it has asked the user
  setTimeout(() => URL.revokeObjectURL(href), 60_000)
}
