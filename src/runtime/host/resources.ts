import { logLockWaits } from '../../postgres/db/lock-retry.ts'
import type { Db } from '../../postgres/db/port.ts'
import type { Ports } from '../../base/ports/ports.ts'
import type { Settings } from '../../admin/settings/settings.ts'
import { createSealer, type Sealer } from '../../webhooks/sealing/seal.ts'
import { targetPolicyOf } from '../../webhooks/sending/targets/allowed-targets.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { refusalAdvice } from '../../base/errors/send-refusal.ts'
import { createFetchSender } from '../../webhooks/sending/fetch-sender.ts'
import { warnOfInsecureTargets } from '../../webhooks/sending/targets/insecure-targets.ts'
import type { LocalFormats } from '../../webhooks/sending/formats/own-format.ts'
import type { Sender } from '../../webhooks/sending/sender.ts'
import type { TargetPolicy } from '../../webhooks/sending/targets/target-url.ts'

/** What Millrace works with. On Workers, all requests of an isolate may share it. */
export interface Resources {
  settings: Settings
  ports: Ports
  db: Db
  /** Null: there is no encryption key. The first call imports the keys, which takes longer than all the rest. */
  sealer(): Promise<Sealer | null>
  /** Opens a sender that follows the target policy of the settings. */
  openSender(): Sender
  /** The formats of an app. Default: none. */
  formats?: LocalFormats | undefined
}

/** How a runtime sends requests to endpoints. */
export type OpenSender = (options: { policy: TargetPolicy }, ports: Ports) => Sender

/** The options of {@link createResources}. */
export interface ResourcesSetup extends Pick<Resources, 'settings' | 'ports' | 'db' | 'formats'> {
  /** Default: with `fetch`. */
  openSender?: OpenSender | undefined
  /** Default: one with the keys of the settings. */
  sealer?: Sealer | null | undefined
}

/** Opens nothing, and sends no statement. */
export function createResources(setup: ResourcesSetup): Resources {
  const { settings, ports, db, formats, openSender = openFetchSender } = setup
  const { encryptionKey: current, previousEncryptionKeys: previous } = settings
  const policy = targetPolicyOf(settings)
  warnOfInsecureTargets(settings, ports.log)
  logLockWaits(db, ports)
  // the result, never the promise: on Workers, that belongs to its request, and hangs when the request ends
  let { sealer } = setup
  return {
    ...{ settings, ports, db, formats },
    async sealer() {
      if (sealer === undefined) sealer = current === null ? null : await createSealer({ current, previous })
      return sealer
    },
    openSender: () => openSender({ policy }, ports),
  }
}

const openFetchSender: OpenSender = ({ policy }, { fetch }) => createFetchSender({ fetch, policy })

/** For test events and challenges. They are rare, and an open connection wouldn't survive until the next request. */
export function openForEach(openSender: () => Sender): Sender {
  return {
    async send(request) {
      const sender = openSender()
      if (sender.refusal !== undefined)
        throw new MillraceError(
          'CONFLICT',
          `test events and challenges need a server that may send, such as \`millrace serve\`. ${refusalAdvice[sender.refusal]}`,
        )
      try {
        return await sender.send(request)
      } finally {
        await sender.close()
      }
    },
    async close() {},
  }
}
