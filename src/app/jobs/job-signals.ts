// The option `signals`. A value is stored as it was sent, so its sender checks just what `step.waitFor` will check.
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { isObject } from '../../base/json/is-object.ts'
import { isStandardSchema } from '../../base/json/standard-schema.ts'
import { assertLabel } from '../../base/names/labels.ts'
import { checkSignal, schemaOfSignal, type SignalSchemas } from '../../work/steps/check-signal.ts'
import { runLimits, savedValue } from '../../work/steps/limits.ts'

/** @throws INVALID_INPUT */
export function assertSignals(signals: unknown): void {
  if (signals === undefined) return
  if (!isObject(signals) || isStandardSchema(signals))
    throw invalidInput('signals', 'must have a schema for each name: `{ approval: z.boolean() }`')
  for (const [name, schema] of Object.entries(signals)) {
    assertLabel(name, 'signals name', runLimits.nameLength)
    if (!isStandardSchema(schema))
      throw invalidInput(
        `signals.${name}`,
        'must be a Standard Schema, such as one of Zod, Valibot or ArkType',
      )
  }
}

/**
 * A name without a schema takes any value: it may be one that a loop has built, or that another deployment waits for.
 *
 * @param valueText JSON; null: undefined
 * @throws INVALID_INPUT
 */
export function assertSignalValue(
  signals: SignalSchemas | undefined,
  name: string,
  valueText: string | null,
): void {
  const schema = schemaOfSignal(signals, name)
  if (schema !== undefined) checkSignal(schema, savedValue(valueText), 'value')
}
