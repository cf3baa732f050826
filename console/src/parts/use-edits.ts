import { MillraceError } from 'millrace/errors'
import { useCallback, useEffectEvent, useLayoutEffect, useRef, useState } from 'react'

/** A form that changes something which others can change too. */
export interface Edits<Subject, Values> {
  /** What the fields began with. Take their defaults from this, so that nothing changes under the user's hands. */
  shown: Subject
  /** For an element around the fields, or among them. With the key, they begin anew after {@link restart}. */
  ref: (element: Element | null) => void
  key: number
  /**
   * The values that the user has changed. Send only these.
   *
   * @throws INVALID_INPUT, once, if somebody else has given one of them another value
   */
  changesOf(given: FormData): Partial<Values>
  /** The same values, to show them. */
  previewOf(given: FormData): Partial<Values>
  /** Call it with what was saved. */
  restart(saved: Subject): void
}

/**
 * @param subject as the page last got it. Conflicts are found in its properties that have the names of the form's values.
 * @param read the values of the form's fields; it may throw for what the user has typed
 * @param watched what the form shows of its subject. If somebody else changes that, a form without edits follows.
 */
export function useEdits<Subject, Values extends object>(
  subject: Subject,
  read: (given: FormData) => Values,
  watched?: (subject: Subject) => unknown,
): Edits<Subject, Values> {
  const [{ shown, key }, begin] = useState({ shown: subject, key: 0 })
  const start = useRef<{ form: HTMLFormElement; fields: FormData }>(null)
  // the user has been warned of this one, or has saved over it
  const overruled = useRef(subject)
  // a restart replaces the field in which somebody has pressed Enter
  const focused = useRef<string>(null)
  const ref = useCallback((element: Element | null) => {
    const form = element?.closest('form')
    start.current = form ? { form, fields: new FormData(form) } : null
    if (!form || focused.current === null) return
    const field = form.elements.namedItem(focused.current)
    focused.current = null
    if (field instanceof HTMLElement) field.focus()
  }, [])
  function restart(saved: Subject): void {
    const { activeElement } = document
    focused.current = start.current?.form.contains(activeElement) ? activeElement!.getAttribute('name') : null
    overruled.current = subject
    begin((earlier) => ({ shown: saved, key: earlier.key + 1 }))
  }
  const follow = useEffectEvent((stored: string | undefined) => {
    const hasEdits =
      start.current && !isSame([...new FormData(start.current.form)], [...start.current.fields])
    if (stored !== JSON.stringify(watched?.(shown)) && !hasEdits) restart(subject)
  })
  const stored = JSON.stringify(watched?.(subject))
  // in the same turn as the render, or a keystroke could go into a field that is about to be replaced
  useLayoutEffect(() => follow(stored), [stored])
  function previewOf(given: FormData): Partial<Values> {
    const before = read(start.current!.fields)
    const changed = Object.entries(read(given)).filter(
      ([name, value]) => !isSame(value, before[name as keyof Values]),
    )
    return Object.fromEntries(changed) as Partial<Values>
  }
  return {
    shown,
    ref,
    key,
    changesOf(given) {
      const changes = previewOf(given)
      const hasConflict = Object.keys(changes).some((name) =>
        [shown, overruled.current, changes].every(
          (known) => !isSame(valueOf(known, name), valueOf(subject, name)),
        ),
      )
      if (!hasConflict) return changes
      overruled.current = subject
      throw new MillraceError(
        'INVALID_INPUT',
        'Not saved: a setting that you have edited was changed in the meantime. Save again to apply your change anyway.',
        { details: { reason: 'changedMeanwhile' } },
      )
    },
    previewOf,
    restart,
  }
}

function valueOf(subject: unknown, name: string): unknown {
  return (subject as Record<string, unknown> | null | undefined)?.[name] ?? null
}

function isSame(one: unknown, other: unknown): boolean {
  return JSON.stringify(one) === JSON.stringify(other)
}
