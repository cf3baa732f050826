import { pgAddressOf } from '../address/pg-address.ts'
import { placeOf, readAddress, refuseSetting, severalHosts } from '../address/read-address.ts'

/**
 * Reads a connection string before a driver sees it, because the error messages of drivers contain the whole
 * string, with the password. This message never contains any of it.
 *
 * @param setting the name of the setting it came from
 * @throws INVALID_SETTING
 */
export function readDatabaseUrl(url: string | undefined, setting = 'DATABASE_URL'): string {
  if (url === undefined) refuseSetting(setting, 'is not set (`npx millrace dev` prints one for development)')
  if (typeof url !== 'string' || url.trim() === '') refuseSetting(setting, 'is empty')
  const address = readAddress(url, (problem) => refuseSetting(setting, problem))
  if (/^[^/].*,/.test(placeOf(address).host)) refuseSetting(setting, severalHosts)
  return address
}

/**
 * Checks the connection strings of a driver. This happens with the first call, so that modules that create a store
 * also load without a connection string, for example during a build.
 *
 * @throws INVALID_SETTING
 */
export function assertDatabaseUrls({ url, directUrl }: { url?: string; directUrl?: string }): void {
  readDatabaseUrl(url)
  if (directUrl !== undefined) readDatabaseUrl(directUrl, 'DATABASE_URL_UNPOOLED')
}

/**
 * Like {@link readDatabaseUrl}, with TLS spelled out for `pg`: see {@link pgAddressOf}.
 *
 * @throws INVALID_SETTING
 */
export function connectionStringOf(given: string | undefined): string {
  return pgAddressOf(readDatabaseUrl(given)).connectionString
}
