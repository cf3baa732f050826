import { useId, type ChangeEventHandler, type ComponentProps, type ReactNode } from 'react'
import css from './fields.module.css'

interface TextFieldProps {
  label: string
  /** Stands behind the label: `optional`. */
  note?: string
  help?: ReactNode
  problem?: ReactNode
}

/** One line, or several with `rows`. */
export function TextField(
  props: TextFieldProps & {
    rows?: number
    onChange?: ChangeEventHandler<HTMLInputElement | HTMLTextAreaElement>
  } & Omit<ComponentProps<'input'>, 'className' | 'ref' | 'onChange'>,
) {
  const { label, note, help, problem, rows, ...input } = props
  const id = useId()
  const hasAbout = help !== undefined || Boolean(problem)
  const common = {
    id,
    className: css.input,
    'aria-invalid': problem ? true : undefined,
    'aria-describedby': hasAbout ? `${id}-about` : undefined,
  }
  return (
    <div className={css.field}>
      <label className={css.label} htmlFor={id}>
        {label} {note !== undefined && <small>({note})</small>}
      </label>
      {rows === undefined ? (
        <input {...common} {...input} />
      ) : (
        <textarea
          {...common}
          rows={rows}
          name={input.name}
          placeholder={input.placeholder}
          spellCheck={false}
          defaultValue={input.defaultValue}
          onChange={input.onChange}
        />
      )}
      {hasAbout && (
        <div id={`${id}-about`}>
          {help !== undefined && <p className={css.help}>{help}</p>}
          {problem && (
            <p className={css.problem} role="alert">
              {problem}
            </p>
          )}
        </div>
      )}
    </div>
  )
}

/** On or off. */
export function Checkbox(props: {
  label: string
  help: string
  name: string
  defaultChecked: boolean
}): ReactNode {
  const { label, help, ...input } = props
  const id = useId()
  return (
    <div className={css.checkbox}>
      <input id={id} type="checkbox" aria-describedby={`${id}-about`} {...input} />
      <label className={css.label} htmlFor={id}>
        {label}
      </label>
      <p id={`${id}-about`} className={css.help}>
        {help}
      </p>
    </div>
  )
}

/** One of many. Its children are the options. */
export function Select(props: {
  label: string
  value: string
  onChange: (value: string) => void
  children: ReactNode
}): ReactNode {
  const { label, value, onChange, children } = props
  const id = useId()
  return (
    <div className={css.field}>
      <label className={css.label} htmlFor={id}>
        {label}
      </label>
      <select id={id} className={css.input} value={value} onChange={({ target }) => onChange(target.value)}>
        {children}
      </select>
    </div>
  )
}

/** One of a few, side by side. */
export function Choices<Value extends string>(props: {
  label: string
  value: Value
  onChange: (value: Value) => void
  of: readonly (readonly [Value, string])[]
}) {
  const { label, value, onChange, of } = props
  const name = useId()
  return (
    <fieldset className={css.choices} aria-label={label}>
      {of.map(([one, words]) => (
        <label key={one}>
          <input
            className={css.hidden}
            type="radio"
            name={name}
            checked={one === value}
            onChange={() => onChange(one)}
          />
          {words}
        </label>
      ))}
    </fieldset>
  )
}
