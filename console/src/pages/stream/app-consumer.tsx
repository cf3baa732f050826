// What the readers' tab shows of a consumer that an app runs.
import '@mantine/core/styles/Progress.layer.css'
import { Button, Checkbox, Group, Progress, Stack } from '@mantine/core'
import { Link } from '@tanstack/react-router'
import { isMillraceError } from 'millrace/errors'
import { useState, type ReactNode } from 'react'
import { client, hasCode, type StreamInfo } from '../../api.ts'
import { Action } from '../../parts/action.tsx'
import { Confirm, type Question } from '../../parts/confirm.tsx'
import { count } from '../../parts/format.ts'
import { Notice } from '../../parts/notice.tsx'
import { Status } from '../../parts/status.tsx'
import { say, sayProblem } from '../../parts/toast.ts'
import { When } from '../../parts/when.tsx'
import { useMay } from '../../shell/grant.ts'
import css from './readers.module.css'
import { useAction } from '../../parts/use-action.ts'

type Managed = NonNullable<StreamInfo['consumers'][number]['managed']>
type Named = Record<'stream' | 'name', string>

/** The lines below its name. */
export function ConsumerState({
  name,
  failure,
  rebuilt,
  isIncomplete,
}: Managed & { name: string }): ReactNode {
  const percent = Math.floor(100 * (rebuilt ?? 0))
  return (
    <>
      {failure !== null && (
        <div className={css.state}>
          {failure.isBlocked ? (
            <Status tone="bad">Blocked</Status>
          ) : (
            <Status tone="warn">{failure.offset === null ? 'Held up' : 'Retrying'}</Status>
          )}
        </div>
      )}
      {isIncomplete && (
        <div className={css.state}>
          <Status tone="bad">Incomplete</Status> Its tables lack deleted events.
        </div>
      )}
      {rebuilt !== null && (
        <div className={css.state}>
          Rebuilding, {percent}%
          <Progress value={percent} aria-label={`Rebuild of ${name}`} />
        </div>
      )}
    </>
  )
}

/** @param props.from its saved offset, so that a skip fails if it has moved */
export function ConsumerFailure(
  props: Named & Pick<Managed, 'nextAttemptAt'> & { from: number; failure: NonNullable<Managed['failure']> },
): ReactNode {
  const { stream, name, from, nextAttemptAt } = props
  const { offset, error, since, isBlocked } = props.failure
  const may = useMay()
  const consumer = client.stream(stream).consumer(name)
  return (
    <Notice
      title={`The consumer ${name} ${isBlocked ? 'is blocked' : offset === null ? 'is held up' : 'fails'}`}
      tone={isBlocked ? 'bad' : 'warn'}
    >
      {/* the times change, and shouldn't be read out each time */}
      <p aria-live="off">
        {offset === null ? (
          'No event is at fault. This was first seen'
        ) : (
          <>
            <Link to="/streams/$stream" params={{ stream }} search={{ event: String(offset) }}>
              Event {offset}
            </Link>{' '}
            first failed
          </>
        )}{' '}
        <When at={since} />. Later events wait.
      </p>
      <pre className={css.error}>{error}</pre>
      <p aria-live="off">
        {offset !== null && 'Fix its code or its tables. '}
        {nextAttemptAt === null ? (
          <>
            An attempt is running. If it hangs, restart its process, and give the consumer a{' '}
            <code>timeoutMs</code>.
          </>
        ) : (
          <>
            It tries again <When at={nextAttemptAt} expected />.
          </>
        )}
        {offset !== null && !may('manage') && ' To skip the event, you need the scope “manage”.'}
      </p>
      <Group gap="xs">
        <Action
          size="compact-sm"
          disabled={nextAttemptAt === null}
          run={async () =>
            say((await consumer.retry()) ? `Trying ${name} again.` : `${name} no longer waits for a retry.`)
          }
        >
          Try now
        </Action>
        {offset !== null && (
          <Action
            // a question about one event must not turn into one about the next
            key={offset}
            size="compact-sm"
            run={async () => say(await skip({ stream, name }, offset, from))}
            ask={{
              title: `Skip event ${offset}?`,
              body: `The consumer ${name} goes on without this one event, so its tables will lack it. The event stays in the stream, and a rebuild meets it again.`,
              confirm: 'Skip event',
              danger: true,
            }}
          >
            Skip this event
          </Action>
        )}
      </Group>
    </Notice>
  )
}

/** Returns what to say. An earlier press may have skipped it, or a retry may have worked. */
async function skip({ stream, name }: Named, offset: number, from: number): Promise<string> {
  const consumer = client.stream(stream).consumer(name)
  try {
    await consumer.save(offset, { from })
    return `Skipped event ${offset}.`
  } catch (error) {
    if (!hasCode(error, 'CONFLICT') || (await consumer.offset()) < offset) throw error
    return `${name} is already past event ${offset}.`
  }
}

/** Asks first, and again if the start of the stream is gone. */
export function RebuildConsumer({ stream, name, events }: Named & { events: number | null }): ReactNode {
  const may = useMay()
  const [asking, setAsking] = useState(false)
  const [isTrimmed, setTrimmed] = useState(false)
  const [force, setForce] = useState(false)
  const { mutate, isPending } = useAction({
    mutationFn: () => client.stream(stream).consumer(name).rebuild({ force }),
    onSuccess() {
      setAsking(false)
      say(`Rebuilding ${name}.`)
    },
    onError: (error) =>
      isMillraceError(error) && error.details?.field === 'force' ? setTrimmed(true) : sayProblem(error),
  })
  if (!may('manage')) return null
  function open(): void {
    setTrimmed(false)
    setForce(false)
    setAsking(true)
  }
  const first: Question = {
    title: `Rebuild the consumer ${name}?`,
    body: (
      <Stack gap="xs">
        <p>
          Its reset function runs, and then its handler runs again for{' '}
          {events === null
            ? 'all stored events of its types'
            : `${count(events)} ${events === 1 ? 'event' : 'events'}`}
          . Its tables are incomplete until it has caught up.
        </p>

        <p>
          <strong>A handler that sends or publishes must check</strong> <code>isReplay</code>, or the consumer
          stops. With <code>sendsInReplay</code>, all of that goes out again.
        </p>
        <p>Events that were skipped come again, and can block it.</p>
      </Stack>
    ),
    confirm: 'Rebuild',
    danger: true,
  }
  const second: Question = {
    title: 'The start of the stream is gone',
    body: (
      <>
        <p role="alert">
          Events of {stream} were deleted, so nothing was rebuilt. If you go on, the tables of {name} lose
          what those events wrote. You can’t undo that.
        </p>
        <Checkbox
          mt="md"
          autoFocus
          label="Rebuild from the events that are left"
          checked={force}
          onChange={({ target }) => setForce(target.checked)}
        />
      </>
    ),
    confirm: 'Rebuild anyway',
    danger: true,
  }
  return (
    <>
      <Button variant="default" size="compact-sm" aria-label={`Rebuild the consumer ${name}`} onClick={open}>
        Rebuild
      </Button>
      <Confirm
        ask={isTrimmed ? second : first}
        opened={asking}
        isPending={isPending}
        isDisabled={isTrimmed && !force}
        onConfirm={() => mutate()}
        close={() => setAsking(false)}
      />
    </>
  )
}
