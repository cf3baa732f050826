import { isMillraceError } from 'millrace/errors'
import { useEffect } from 'react'
import { problemText, sentence } from './states.tsx'

/**
 * Returns a form's error by the field that it names, and moves the focus there. `rest` is an error that belongs to none
 * of the given fields.
 */
export function useProblems(error: unknown, fields: readonly string[]) {
  const path = isMillraceError(error) ? String(error.details.field ?? '') : ''
  const message = error instanceof Error ? error.message : ''
  // it may name a part of the field, such as `types[2]`
  const field = fields.find((name) => path.startsWith(name) && /^(?:[.[/]|$)/.test(path.slice(name.length)))
  useEffect(() => {
    if (error === null) return
    const problem = document.querySelector<HTMLElement>('form :is([aria-invalid=true], [role=alert])')
    problem?.scrollIntoView({ block: 'center' })
    problem?.focus()
  }, [error])
  return {
    at(name: string): string | null {
      if (name !== field) return null
      // beside the field, its own name says nothing
      return sentence(message.startsWith(`${name} `) ? message.slice(name.length + 1) : message)
    },
    rest: field === undefined && message !== '' ? problemText(error) : null,
  }
}
