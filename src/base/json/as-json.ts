/** What `JSON.stringify` leaves out of an object, and turns into null in a list. */
type Omitted = undefined | void | symbol | ((...given: never[]) => unknown)

/** Objects whose content `JSON.stringify` doesn't see. */
type Opaque = ReadonlyMap<unknown, unknown> | ReadonlySet<unknown> | RegExp | ArrayBuffer | Promise<unknown>

type Json = string | number | boolean | null | readonly Json[] | { readonly [key: string]: Json }

/**
 * The type of a value after it was stored as JSON: a `Date` is a string, and methods are gone. A `bigint`, a `Map`
 * and the like can't be stored, so they are `never`.
 */
export type AsJson<Value> = unknown extends Value
  ? Value
  : Value extends Json
    ? Value
    : Value extends { toJSON(): infer Stored }
      ? AsJson<Stored>
      : Value extends Omitted
        ? undefined
        : Value extends bigint | Opaque
          ? never
          : Value extends readonly unknown[]
            ? { [Place in keyof Value]: Item<Value[Place]> }
            : { [Key in keyof Value as Kept<Key, Value[Key]>]: AsJson<Value[Key]> }

type Item<Value> = Value extends Omitted ? null : AsJson<Value>

type Kept<Key, Value> = Key extends symbol
  ? never
  : unknown extends Value
    ? Key
    : [Value] extends [Omitted]
      ? never
      : Key
