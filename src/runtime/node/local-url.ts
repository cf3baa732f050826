import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { unlessThrown } from '../../base/errors/unless-thrown.ts'

/** The file with the addresses of running development servers, in the data folder. */
const urlFile = 'url'

/**
 * Saves the address, so that commands find the server on any port. If several use one folder, they find the newest.
 *
 * @returns removes the address when the server has stopped
 */
export function tellLocalUrl(dataDir: string, port: number): () => void {
  const url = `http://localhost:${port}`
  mkdirSync(dataDir, { recursive: true })
  const others = (): string[] => readUrls(dataDir).filter((other) => other !== url)
  writeUrls(dataDir, [url, ...others()])
  return () => writeUrls(dataDir, others())
}

/** The address of the development server that uses a data folder; null: none is running. */
export function readLocalUrl(dataDir: string): string | null {
  return readUrls(dataDir)[0] ?? null
}

function readUrls(dataDir: string): string[] {
  const text = unlessThrown(() => readFileSync(join(dataDir, urlFile), 'utf8')) ?? ''
  return text.split('\n').filter(Boolean)
}

function writeUrls(dataDir: string, urls: readonly string[]): void {
  if (urls.length === 0) rmSync(join(dataDir, urlFile), { force: true })
  else writeFileSync(join(dataDir, urlFile), `${urls.join('\n')}\n`)
}
