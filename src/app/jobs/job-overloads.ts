// Which form of `app.job` was meant, so that a type error is about that one: see src/base/errors/overloads.ts.
import type { OnlyWithout, Skipped } from '../../base/errors/overloads.ts'

/** Whether only events start a job with these options. */
export type IfOnlyOn<Shape, Then, Otherwise> = 'cron' extends keyof Shape
  ? Otherwise
  : Shape extends { on: unknown }
    ? undefined extends Shape['on']
      ? Otherwise
      : Then
    : Otherwise

/** The rest parameter of the form for events. */
export type OnlyForEvents<Shape> = unknown extends Shape
  ? []
  : Shape extends { on: unknown }
    ? OnlyWithout<Shape, { input: object } | { cron: string }>
    : Skipped

/**
 * The rest parameter of the form without a schema. It also takes a job with `on` whose handler states its own type of data,
 * so it only leaves such a job to the form for events if an option is wrong.
 */
export type OnlyWithoutSchema<Shape, OnShape, Options> = OnlyWithout<
  Shape,
  { input: object },
  IfOnlyOn<Shape, [WrongOptions<Shape, Options> | IsText<OnShape>] extends [never] ? [] : Skipped, []>
>

/** As in `on: 'order.placed'`. It asks for the fields, because the answer for a generic type would stay open. */
type IsText<Shape> = 'charAt' extends keyof Shape ? true : never

type WrongOptions<Shape, Options> = {
  [Name in keyof Shape]-?: Name extends keyof Options
    ? unknown extends Options[Name]
      ? never
      : WrongValue<Shape[Name], Options[Name]>
    : string extends Name
      ? never
      : true
}[keyof Shape]

/** A function is unknown until its parameters have their types. */
type WrongValue<Value, Allowed> = unknown extends Value
  ? never
  : Value extends Allowed
    ? Value extends Record<string, number>
      ? Exclude<keyof Value, Allowed extends object ? keyof Allowed : never>
      : never
    : true
