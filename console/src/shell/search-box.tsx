import { useNavigate } from '@tanstack/react-router'
import IconSearch from '@tabler/icons-react/icons/IconSearch'
import type { ReactNode } from 'react'
import css from './shell.module.css'

/** Where a question to support starts. */
export function SearchBox({ onSearch }: { onSearch: () => void }): ReactNode {
  const navigate = useNavigate()
  const search = (form: FormData): void => {
    onSearch()
    void navigate({ to: '/search', search: { q: String(form.get('q')).trim() } })
  }
  return (
    <form className={css.search} role="search" aria-label="Everywhere" action={search}>
      <IconSearch size={15} aria-hidden />
      <input
        type="search"
        name="q"
        aria-label="Search"
        placeholder="Key, id, tenant, input"
        maxLength={256}
        autoComplete="off"
        required
      />
    </form>
  )
}
