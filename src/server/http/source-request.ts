import type { Context } from 'hono'
import { freeBytes, maxSourceBytes, type BodyShare } from '../../webhooks/inbound/body-memory.ts'
import { compressionOf, inflate, maxRatio } from '../../webhooks/inbound/inflate.ts'
import { withoutRepeats } from '../../webhooks/inbound/repeated-headers.ts'
import type { Arrival } from '../../webhooks/inbound/schemes/scheme.ts'
import { partsOf, readBytes } from './body.ts'
import type { AppOptions } from './context.ts'
import { publicUrlOf } from './public-url.ts'

/** The address to give to the provider. */
export function sourceAddress(c: Context, options: AppOptions, name: string): string {
  return `${publicUrlOf(c, options)}/in/${name}`
}

/**
 * Reads a provider's request, and undoes what proxies and runtimes have done to it.
 *
 * @throws BODY_TOO_LARGE, BAD_REQUEST, TOO_MANY_REQUESTS
 */
export async function readArrival(
  c: Context,
  options: AppOptions,
  name: string,
  memory: BodyShare,
): Promise<Arrival> {
  const request = c.req.raw
  const announced = Number(request.headers.get('content-length'))
  // a runtime that has inflated the body may leave the length as it was
  const isSmall =
    announced > 0 &&
    announced <= freeBytes &&
    !['transfer-encoding', 'content-encoding'].some((header) => request.headers.has(header))
  const body = await (isSmall
    ? readBytes(request, maxSourceBytes)
    : memory.collect(partsOf(request, maxSourceBytes), maxSourceBytes))
  const headers = withoutRepeats(request.headers)
  const compression = compressionOf(body, headers)
  let inflated: Promise<Uint8Array> | undefined
  return {
    headers,
    body,
    inflated: async () =>
      compression &&
      (inflated ??= memory.reserve(Math.min(maxSourceBytes, body.length * maxRatio), () =>
        inflate(body, compression, maxSourceBytes),
      )),
    urls: () => addressesOf(c, options, name),
    now: options.ports.clock.date(),
  }
}

function addressesOf(c: Context, options: AppOptions, name: string): string[] {
  const { url } = c.req
  const { host, pathname, search } = new URL(url)
  const first = (header: string): string | undefined => c.req.header(header)?.split(',')[0]!.trim()
  // anybody can set these, as they can set Host, but the signature still has to be Twilio's for this path
  const publicHost =
    first('x-forwarded-host') ?? /\bhost="?([^";]+)/i.exec(first('forwarded') ?? '')?.[1] ?? host
  const port = /:\d+$/.test(publicHost) ? undefined : first('x-forwarded-port')
  const place = `${publicHost}${port ? `:${port}` : ''}${first('x-forwarded-prefix')?.replace(/\/$/, '') ?? ''}`
  const forwarded = /^[\w.:[\]/~-]+$/.test(place) ? [`https://${place}`, `http://${place}`] : []
  return [
    sourceAddress(c, options, name) + search,
    url,
    url.replace(/^http:/, 'https:'),
    ...forwarded.map((start) => start + pathname + search),
  ].flatMap(withAndWithoutSlash)
}

/** A provider signs the address that it was given, and a redirect may have added or removed a slash. */
function withAndWithoutSlash(url: string): string[] {
  return ['', '/'].map((slash) => url.replace(/\/?(?=\?|$)/, slash))
}
