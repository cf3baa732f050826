import { SegmentedControl, Textarea, TextInput } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import { client, type Schedule } from '../../api.ts'
import { fullTime, localTimeZone } from '../../parts/format.ts'
import { DialogForm } from '../../parts/dialog-form.tsx'
import form from '../../parts/form.module.css'
import { unlessMissing } from '../../parts/unless-missing.ts'
import { useAddition } from '../../parts/use-addition.ts'
import { useProblems } from '../../parts/use-problems.ts'
import { Answer } from '../../parts/states.tsx'
import { say } from '../../parts/toast.ts'
import { useMay } from '../../shell/grant.ts'
import { useAction } from '../../parts/use-action.ts'
import { Dialog } from '../../parts/dialog.tsx'
import { useEdits } from '../../parts/use-edits.ts'
import { changeSchedule, inputOf, settingsIn } from './save-schedule.ts'

/** Adds a schedule (the name `+`), or changes one. Undefined: neither. */
export function ScheduleForm({ name, close }: { name: string | undefined; close: () => void }) {
  const isNew = name === '+'
  return (
    <Dialog opened={name !== undefined} onClose={close} title={isNew ? 'Add a schedule' : name} size="lg">
      {isNew ? (
        <Fields close={close} />
      ) : (
        name !== undefined && <Existing key={name} name={name} close={close} />
      )}
    </Dialog>
  )
}

function Existing({ name, close }: { name: string; close: () => void }) {
  const schedule = useQuery({
    queryKey: ['schedule', name],
    queryFn: ({ signal }) => client.schedules.get(name, { signal }),
    // the fields must not begin with what they had last time
    gcTime: 0,
  })
  return <Answer query={schedule}>{(found) => <Fields schedule={found} close={close} />}</Answer>
}

function Fields({ schedule, close }: { schedule?: Schedule; close: () => void }) {
  const maySave = useMay()('manage', 'publish')
  const { shown: of, ref, changesOf } = useEdits(schedule, settingsIn)
  const [by, setBy] = useState<string>(of?.everyMs == null ? 'cron' : 'every')
  const [kind, setKind] = useState<string>(of?.target.kind ?? 'queue')
  const add = useAddition()
  const { mutate, isPending, error } = useAction({
    async mutationFn(given: FormData) {
      const values = settingsIn(given)
      if (of !== undefined) return changeSchedule(of.name, changesOf(given), values)
      const name = String(given.get('name')).trim()
      const find = () => unlessMissing(client.schedules.get(name))
      return add({
        field: 'name',
        name,
        values,
        find,
        put: () => client.schedules.put(name, inputOf(values)),
      })
    },
    onSuccess({ paused, nextTimes = [] }) {
      const times = nextTimes.map((time) => fullTime(new Date(time))).join('; ')
      say(paused || times === '' ? 'Saved.' : `Saved. Next times: ${times}.`)
      close()
    },
  })
  const problems = useProblems(error, [
    'name',
    'schedule',
    'target',
    'cron',
    'timeZone',
    'everyMs',
    'type',
    'key',
    'data',
  ])
  return (
    <DialogForm
      label="Save"
      submit={mutate}
      isPending={isPending}
      problem={problems.rest}
      close={close}
      disabled={!maySave}
      isLong
    >
      {!maySave && (
        <p className={form.note}>To save a schedule, you need the scopes “manage” and “publish”.</p>
      )}
      {of === undefined && (
        <TextInput
          name="name"
          label="Name"
          placeholder="nightly-report"
          required
          error={problems.at('name') ?? problems.at('schedule')}
          data-autofocus
        />
      )}
      <SegmentedControl
        value={by}
        onChange={setBy}
        aria-label="Repeat"
        data={[
          { value: 'cron', label: 'On a calendar (cron)' },
          { value: 'every', label: 'At a fixed interval' },
        ]}
      />
      {by === 'cron' ? (
        <div className={form.pair}>
          <TextInput
            name="cron"
            label="Cron"
            description="Minute, hour, day, month, weekday"
            placeholder="0 7 * * 1-5"
            defaultValue={of?.cron ?? ''}
            required
            error={problems.at('cron')}
          />
          <TextInput
            name="timeZone"
            label="Time zone"
            description="Such as Europe/Berlin"
            defaultValue={of?.timeZone ?? localTimeZone()}
            error={problems.at('timeZone')}
          />
        </div>
      ) : (
        <TextInput
          name="seconds"
          label="Seconds"
          inputMode="decimal"
          pattern="\d*\.?\d*"
          defaultValue={of?.everyMs == null ? 60 : of.everyMs / 1000}
          required
          error={problems.at('everyMs')}
        />
      )}
      <SegmentedControl
        name="kind"
        value={kind}
        onChange={setKind}
        aria-label="Send to"
        data={[
          { value: 'queue', label: 'Message to a queue' },
          { value: 'stream', label: 'Event to a stream' },
        ]}
      />
      <div className={form.pair} ref={ref}>
        <TextInput
          name="target"
          label={kind === 'queue' ? 'Queue' : 'Stream'}
          defaultValue={of?.target.name}
          required
          error={problems.at('target')}
        />
        <TextInput
          name="type"
          label="Type"
          defaultValue={of?.type ?? ''}
          required={kind === 'stream'}
          error={problems.at('type')}
        />
        <TextInput name="key" label="Key" defaultValue={of?.key ?? ''} error={problems.at('key')} />
      </div>
      <Textarea
        name="data"
        label="Data"
        description="Any JSON"
        defaultValue={of === undefined ? '{}' : of.dataText}
        autosize
        minRows={3}
        maxRows={12}
        required
        error={problems.at('data')}
        classNames={{ input: form.code }}
      />
    </DialogForm>
  )
}
