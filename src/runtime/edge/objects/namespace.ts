// Durable Objects as a queue of wakes: one object is the scheduler, and each of the others runs one drain at a time.
import { refuseSetting } from '../../../postgres/db/address/read-address.ts'
import { parseUrl } from '../../../base/errors/parse-url.ts'
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import type { Environment } from '../../../admin/settings/settings.ts'
import type { Wake } from '../wake-queue.ts'

/** What Millrace uses of a Durable Object binding. */
export interface ObjectNamespace {
  idFromName(name: string): { toString(): string }
  get(
    id: object,
    options?: { locationHint: string },
  ): { fetch(url: string, init: RequestInit): Promise<Response> }
}

/** What Millrace uses of an object's state. It only stores hints: the database decides what is due. */
export interface ObjectState {
  id: { toString(): string }
  waitUntil(promise: Promise<unknown>): void
  storage: {
    get(key: string): Promise<unknown>
    list(options: { prefix: string; limit: number }): Promise<Map<string, unknown>>
    put(key: string, value: unknown, options?: { allowUnconfirmed: boolean }): Promise<void>
    delete(keys: string[]): Promise<unknown>
    getAlarm(): Promise<number | null>
    setAlarm(at: number): Promise<void>
  }
}

/** A wake, and when it is due in milliseconds since 1970; 0: now. */
export interface Timed {
  wake: Wake
  at: number
}

/** The version with which objects start. */
export interface Deployed {
  /** When it was uploaded; 0: unknown. */
  uploadedAt: number
  /** When the scheduler learned of it. */
  since: number
}

/** A request to an object. During a deploy, the two sides have different versions, so only add to it. */
export interface ObjectCall {
  /** To the scheduler. */
  send?: readonly Timed[]
  /** To the scheduler: the id of an object whose drain has ended. */
  idle?: string
  /** To another object. */
  run?: readonly Wake[]
  /** To another object, which may still have the code of an earlier deploy. */
  deployed?: Deployed | undefined
}

/** The answer of an object. */
export interface ObjectAnswer {
  /** 204, `busyStatus` or `outdatedStatus`. */
  status: number
  /** Of the object's version; 0: unknown. */
  uploadedAt: number
}

/** The objects of a Worker, by number. */
export interface Objects {
  idOf(number: number): string
  /** @throws if the object can't be reached */
  call(number: number, call: ObjectCall): Promise<ObjectAnswer>
}

export const schedulerNumber = 0
/** The response of an object that runs a drain. */
export const busyStatus = 409
/** The response of an object that waits for the deployed code. */
export const outdatedStatus = 410
export const versionHeader = 'millrace-uploaded-at'
/** An object that gets no request for ten seconds hibernates, and then starts with the deployed code. */
export const restMs = 15_000

/** Whether MILLRACE_OBJECTS is bound. */
export function hasObjects(env: Environment): boolean {
  return typeof (env.MILLRACE_OBJECTS as Partial<ObjectNamespace> | undefined)?.idFromName === 'function'
}

/** @throws INVALID_SETTING */
export function objectsOf(env: Environment): Objects {
  if (!hasObjects(env))
    refuseSetting('MILLRACE_OBJECTS', "must be the binding of Millrace's Durable Object class")
  const namespace = env.MILLRACE_OBJECTS as ObjectNamespace
  const locationHint = locationOf(env)
  // an object never moves, so another location needs other objects
  const idOf = (number: number): object => namespace.idFromName(`${locationHint ?? 'anywhere'} ${number}`)
  return {
    idOf: (number) => (idOf(number) as { toString(): string }).toString(),
    async call(number, call) {
      // a new stub for each call: one that has thrown stays broken
      const stub = namespace.get(idOf(number), locationHint === undefined ? undefined : { locationHint })
      const { ok, status, headers } = await stub.fetch('https://millrace/', {
        method: 'POST',
        body: JSON.stringify(call),
      })
      if (ok || status === busyStatus || status === outdatedStatus)
        return { status, uploadedAt: Number(headers.get(versionHeader)) }
      throw new MillraceError('SERVER_UNREACHABLE', `an object of MILLRACE_OBJECTS answered ${status}`)
    },
  }
}

/** Cloudflare's locations, and the regions of AWS and Azure in them, as they appear in the names of hosts. */
const locations: Record<string, RegExp | null> = {
  wnam: /\b(?:(?:us|ca)-west-\d|westus\d?)\b/,
  enam: /\b(?:us-east-\d|ca-central-\d|eastus\d?)\b/,
  sam: /\bsa-east-\d\b/,
  weur: /\b(?:eu-[a-z]{4,7}-\d|gwc)\b/,
  eeur: null,
  oc: /\bap-southeast-[246]\b/,
  apac: /\bap-[a-z]{4,9}-\d\b/,
  afr: /\baf-south-\d\b/,
  me: /\b(?:me|il)-[a-z]{5,7}-\d\b/,
}

/** Near the database. Without a location, objects would stay for ever near the visitor who made the first write. */
function locationOf({
  MILLRACE_OBJECTS_LOCATION: given = '',
  DATABASE_URL: url,
}: Environment): string | undefined {
  const names = Object.keys(locations)
  if (given !== '')
    return (
      names.find((name) => name === given) ??
      refuseSetting('MILLRACE_OBJECTS_LOCATION', `must be one of ${names.join(', ')}`)
    )
  const host = (typeof url === 'string' && parseUrl(url)?.hostname) || ''
  return names.find((name) => locations[name]?.test(host))
}
