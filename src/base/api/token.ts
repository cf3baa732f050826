import {
  body,
  boolean,
  integer,
  list,
  object,
  oneOf,
  orNull,
  text,
  time,
  type Schema,
} from './json-schema.ts'
import { webhookChoices, type WebhookChoices } from './webhook.ts'

/** What a browser token gives access to: one stream, for one tenant or for all. */
export interface NewToken {
  /** The stream whose events the token reads. */
  stream: string
  /** Only allow this tenant's events. `null`, `undefined` and an empty text are refused. Default: all, see `allTenants`. */
  tenant?: string
  /**
   * Allow the events of all tenants. A token without a `tenant` needs this once its stream has a tenant's event or webhook.
   * Default: false.
   */
  allTenants?: boolean
  /** How long the token works: 60 to 86,400, default 3600. */
  expiresInSeconds?: number
}

/** A token. It isn't stored, and becomes invalid when the key that created it is revoked, its tenant's links are revoked, or its tenant is erased. */
export interface CreatedToken {
  token: string
  /** ISO 8601, UTC. */
  expiresAt: string
}

/** The appearance of a customer's portal, and what the customer can do there. */
export interface PortalSettings {
  /** How the portal looks. */
  theme?: {
    /** Light or dark colours. Default: the customer's system setting. */
    scheme?: 'light' | 'dark' | null
    /** The colour of buttons and links, such as `#0f726b`. Text on it stays readable. Default: the portal's own. */
    accent?: string | null
    /** The https address of an image. It is shown 28 pixels high. */
    logo?: string | null
  }
  /** The portal's language. Default: the browser's first supported one, or English. */
  language?: PortalLanguage | null
  /**
   * Where the customer gets a new link once this one has expired: an http or https address of up to 1,024 characters. It
   * opens in a new tab, so that the portal keeps what was typed.
   */
  returnUrl?: string | null
  /** The customer can see everything, but not change anything. Default: false. */
  readOnly?: boolean
  /**
   * Who opens the link, such as `Kim (u_42)`: up to 128 characters. The history shows it as `by.name`, also to the customer. A
   * key that is bound to a tenant can't set it. Default: no name.
   */
  user?: string | null
  /**
   * Allow only these event types: 1 to 100 names, or patterns such as `invoice.*`. An endpoint for "all events" gets these
   * types, and the customer can't subscribe to others. The link doesn't show, test or resend events of other types.
   *
   * An endpoint that already has other types keeps them, also in an edit. Default: all types.
   */
  types?: readonly string[] | null
  /** The format of the webhooks that the customer creates. Default: `standard`. */
  format?: WebhookChoices['format'] | null
  /**
   * Instead of `format`: 1 to 20 formats that the customer chooses from. The first is preselected.
   *
   * The server refuses any other format, because it may send data that this customer shouldn't get.
   *
   * For an endpoint with a built-in format, the portal shows the event's data, the exact body, and code to verify
   * requests. With a format in code, it shows the request of each attempt instead, and the event's type, key and time.
   * It doesn't list events that the format skips. If the format fails, the customer reads that the problem is on your
   * side.
   *
   * For Slack and Discord, the portal also says where to get a URL, hides the URL once it is saved, and shows no
   * secret.
   */
  formats?: readonly (WebhookChoices['format'] | PortalFormat)[] | null
}

/** A format that a portal offers. */
export interface PortalFormat {
  /** A built-in format, or one that the app declares for the stream. */
  name: WebhookChoices['format']
  /** What the customer reads, in their language: up to 64 characters. Built-in formats, Slack and Discord don't need one. */
  label?: string
}

/** The settings of a portal as its token has them. */
export interface GrantedPortal extends PortalSettings {
  /** `chat` is the service to which the format posts. */
  formats?: (PortalFormat & { chat?: 'slack' | 'discord' })[]
}

/** The languages of the portal. */
const portalLanguages = ['en', 'de', 'es', 'fr'] as const

/** One of {@link portalLanguages}. */
export type PortalLanguage = (typeof portalLanguages)[number]

/** The settings of a link to the portal. */
export interface NewPortalLink extends PortalSettings {
  tenant: string
  /** The stream whose events the webhooks deliver. */
  stream: string
  /** How long the link works: 60 to 86,400, default 3600. */
  expiresInSeconds?: number
}

/** A link to a customer's portal. Open it, or show it in an iframe. */
export interface PortalLink {
  url: string
  /** ISO 8601, UTC. */
  expiresAt: string
}

const label = { ...text, maxLength: 128 }
export const expiresInSeconds = { ...integer, minimum: 60, maximum: 86_400, default: 3600 }

export const tokenBody: Schema<NewToken> = body({
  stream: label,
  'tenant?': label,
  'allTenants?': boolean,
  'expiresInSeconds?': expiresInSeconds,
})

const portalFormat = { name: webhookChoices.format, 'label?': { ...text, maxLength: 64 } }
const offeredFormat: Schema<WebhookChoices['format'] | PortalFormat> = {
  oneOf: [webhookChoices.format, body(portalFormat)],
}

/** The schema for each field of {@link PortalSettings}. */
const portalSettings = {
  'theme?': body({
    'scheme?': orNull(oneOf('light', 'dark')),
    'accent?': orNull({ ...text, maxLength: 7 }),
    'logo?': orNull({ ...text, maxLength: 512 }),
  }),
  'language?': orNull(oneOf(...portalLanguages)),
  'returnUrl?': orNull({ ...text, maxLength: 1024 }),
  'readOnly?': boolean,
  'user?': orNull(label),
  'types?': orNull({ ...list(text), minItems: 1, maxItems: 100 }),
  'format?': orNull(webhookChoices.format),
  'formats?': orNull({ ...list(offeredFormat), minItems: 1, maxItems: 20 }),
}

export const grantedPortal: Schema<GrantedPortal> = object({
  ...portalSettings,
  'formats?': list(object({ ...portalFormat, 'chat?': oneOf('slack', 'discord') })),
})

export const portalLinkBody: Schema<NewPortalLink> = body({
  tenant: label,
  stream: label,
  'expiresInSeconds?': expiresInSeconds,
  ...portalSettings,
})

export const createdToken: Schema<CreatedToken> = object({ token: text, expiresAt: time })
export const portalLink: Schema<PortalLink> = object({ url: text, expiresAt: time })
