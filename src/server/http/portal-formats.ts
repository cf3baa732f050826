import type { GrantedPortal, PortalFormat, PortalSettings } from '../../base/api/token.ts'
import { isOwnFormat } from '../../base/api/webhook-format.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import type { FindFormat } from '../../webhooks/registry/known-format.ts'

/** All formats that the settings of a link name. */
export function namedFormats({ format, formats }: PortalSettings): PortalFormat[] {
  const named = [...(format ? [format] : []), ...(formats ?? [])]
  return named.map((one) => (typeof one === 'string' ? { name: one } : one))
}

/**
 * The settings for a link's token, with what the portal has to know about each format.
 *
 * @throws INVALID_INPUT
 */
export async function grantFormats(
  settings: PortalSettings,
  stream: string,
  find: FindFormat,
): Promise<GrantedPortal> {
  const { formats: list, ...others } = settings
  if (list && others.format) throw invalidInput('formats', 'or format can be given, not both')
  const named = namedFormats(settings)
  if (!list && !named.some(({ name }) => isOwnFormat(name))) return others
  const formats: GrantedPortal['formats'] = []
  for (const { name, label } of named) {
    if (formats.some((one) => one.name === name)) throw invalidInput('formats', `has ${name} twice`)
    const { chat } = await find(stream, name, list ? 'formats' : 'format')
    formats.push({ name, ...(label && { label }), ...(chat && { chat }) })
  }
  // a new endpoint that chooses no format gets the first one
  return { ...others, format: formats[0]!.name, formats }
}
