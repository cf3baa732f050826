import { Button, Popover, TextInput } from '@mantine/core'
import { getRouteApi } from '@tanstack/react-router'
import IconFilter from '@tabler/icons-react/icons/IconFilter'
import { useState } from 'react'
import { formValues } from '../../parts/form-values.ts'
import { shortMinute } from '../../parts/format.ts'
import css from './webhook.module.css'

const route = getRouteApi('/webhooks/$id')

/** What of the address selects deliveries, besides their state. */
export function useDeliveryFilter() {
  const { type, key, search, since, until } = route.useSearch()
  return { types: type?.split(/[\s,]+/), key, search, since: timeIn(since), until: timeIn(until) }
}

/** A button that says what the deliveries are filtered by, and changes it. */
export function DeliveryFilter() {
  const { state, type, key, search: typed } = route.useSearch()
  const { since, until } = useDeliveryFilter()
  const navigate = route.useNavigate()
  const [isOpen, setOpen] = useState(false)
  const filterBy = (search: Record<string, string>): void => {
    setOpen(false)
    void navigate({ to: '.', search: { state, ...search } })
  }
  const parts = [
    type,
    (key ?? typed) && `key ${key ?? typed}`,
    since && `since ${shortMinute(since)}`,
    until && `before ${shortMinute(until)}`,
  ].filter(Boolean)
  return (
    <>
      <Popover opened={isOpen} onChange={setOpen} position="bottom-start" shadow="md" trapFocus>
        <Popover.Target>
          <Button
            variant={parts.length > 0 ? 'light' : 'default'}
            className={css.filter}
            leftSection={<IconFilter size={14} />}
            onClick={() => setOpen(!isOpen)}
          >
            {parts.join(', ') || 'Filter'}
          </Button>
        </Popover.Target>
        <Popover.Dropdown>
          <form
            className={css.filterForm}
            role="search"
            onSubmit={(event) => {
              event.preventDefault()
              const { text } = formValues(new FormData(event.currentTarget))
              const time = (name: string): string => text(name) && addressOf(new Date(text(name)))
              filterBy({
                type: text('type'),
                [text('key') === key ? 'key' : 'search']: text('key'),
                since: time('since'),
                until: time('until'),
              })
            }}
          >
            <TextInput name="type" label="Type" placeholder="order.*" defaultValue={type} data-autofocus />
            <TextInput name="key" label="Key" defaultValue={key ?? typed} />
            <TextInput
              name="since"
              label="Published since"
              type="datetime-local"
              defaultValue={since && fieldOf(since)}
            />
            <TextInput
              name="until"
              label="Before"
              type="datetime-local"
              defaultValue={until && fieldOf(until)}
            />
            <Button type="submit">Apply</Button>
          </form>
        </Popover.Dropdown>
      </Popover>
      {parts.length > 0 && (
        <Button variant="subtle" onClick={() => filterBy({})}>
          Clear
        </Button>
      )}
    </>
  )
}

/** Undefined: it is none, since anybody can write an address. */
function timeIn(text: string | undefined): Date | undefined {
  const time = new Date(text ?? '')
  return Number.isNaN(time.getTime()) ? undefined : time
}

/** `2026-01-15T12:00Z`: the same time for whoever opens the address. */
function addressOf(time: Date): string {
  return `${time.toISOString().slice(0, 16)}Z`
}

/** As the browser's field for a time has it: without a zone, in that of the browser. */
function fieldOf(time: Date): string {
  return new Date(time.getTime() - time.getTimezoneOffset() * 60_000).toISOString().slice(0, 16)
}
