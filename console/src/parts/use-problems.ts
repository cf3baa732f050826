import { isMillraceError } from 'millrace/errors'
import { useEffect, useLayoutEffect, useState } from 'react'
import { problemText, sentence } from './states.tsx'

/**
 * Returns a form's error by the field that it names, and moves the focus there. `rest` is an error that belongs to none
 * of the given fields, or to one that the form doesn't show.
 */
export function useProblems(error: unknown, fields: readonly string[]) {
  const path = isMillraceError(error) ? String(error.details.field ?? '') : ''
  const message = error instanceof Error ? error.message : ''
  const [unseen, setUnseen] = useState<unknown>()
  // it may name a part of the field, such as `types[2]`
  const named = fields.find((name) => path.startsWith(name) && /^(?:[.[/]|$)/.test(path.slice(name.length)))
  const field = error === unseen ? undefined : named
  // beside the field, its own name says nothing
  const beside = sentence(message.startsWith(`${field} `) ? message.slice(`${field} `.length) : message)
  useLayoutEffect(() => {
    // oxlint-disable-next-line react/set-state-in-effect -- only the rendered form knows what it shows
    if (field !== undefined && !isInForm(beside)) setUnseen(error)
  }, [error, field, beside])
  useEffect(() => {
    if (error === null) return
    const problem = document.querySelector<HTMLElement>('form :is([aria-invalid=true], [role=alert])')
    problem?.scrollIntoView({ block: 'center' })
    problem?.focus()
    // oxlint-disable-next-line react/exhaustive-effect-dependencies -- the error moves when its field turns out to be hidden
  }, [error, field])
  return {
    at: (name: string): string | null => (name === field ? beside : null),
    rest: field === undefined && message !== '' ? problemText(error) : null,
  }
}

/** A field may also say it in words of its own. `innerText` leaves out what is hidden or folded away. */
function isInForm(text: string): boolean {
  const invalid = [...document.querySelectorAll('form [aria-invalid=true]')]
  if (invalid.some((field) => field.checkVisibility())) return true
  const bare = (words: string): string => words.replace(/\s/g, '')
  return [...document.forms].some((form) => bare(form.innerText).includes(bare(text)))
}
