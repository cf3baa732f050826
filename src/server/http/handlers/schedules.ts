import type { scheduleRoutes } from '../../../base/api/routes/schedules.ts'
import { tooLarge } from '../../../base/errors/millrace-error.ts'
import { nothing, scheduleBody } from '../../../base/api/bodies.ts'
import { parseBody } from '../../../base/api/parse-body.ts'
import { parseJson } from '../../../base/json/scan.ts'
import { objectSlices } from '../../../base/json/slices.ts'
import { deleteSchedule, pauseSchedule, resumeSchedule } from '../../../work/schedules/change-schedule.ts'
import { putSchedule } from '../../../work/schedules/put-schedule.ts'
import { getSchedule, listSchedules, noSchedule } from '../../../work/schedules/read-schedules.ts'
import { timingOf } from '../../../work/schedules/rows.ts'
import { boundariesFrom } from '../../../work/schedules/timing.ts'
import { runNow } from '../../../work/schedules/run-now.ts'
import type { NewSchedule } from '../../../work/schedules/schedule.ts'
import { isLongerThan } from '../../../base/errors/text.ts'
import { assertReadableName } from '../../../base/names/names.ts'
import { dataBodyBytes, maxDataBytes, readBody, readOptionalObject } from '../body.ts'
import type { AppOptions } from '../context.ts'
import { pageLimit, single } from '../query.ts'
import { dbOf } from '../repeats.ts'
import type { Handler, Handlers } from '../resource.ts'
import { jsonText, withData } from '../verbatim.ts'
import type { RouteContext } from '../route-context.ts'

export function scheduleHandlers({ db }: AppOptions): Handlers<typeof scheduleRoutes> {
  return {
    async 'GET /v1/schedules'(c, query) {
      const after = single(query, 'cursor')
      if (after !== undefined) assertReadableName('cursor', after)
      const { schedules, next } = await listSchedules(db, { after, limit: pageLimit(query) })
      return jsonText(
        c,
        `{"schedules":[${schedules.map(withData).join(',')}],"next":${JSON.stringify(next)}}`,
      )
    },
    async 'PUT /v1/schedules/:name'(c) {
      const body = await readBody(c.req.raw, { maxBytes: dataBodyBytes })
      const schedule = parseSchedule(body.text)
      const stored = await putSchedule(db, c.req.param('name'), schedule)
      const answer = { ...stored, nextTimes: boundariesFrom(timingOf(stored), stored.nextAt, 3) }
      return jsonText(c, withData(answer))
    },
    async 'GET /v1/schedules/:name'(c) {
      const name = nameOf(c.req.param('name'))
      const schedule = await getSchedule(db, name)
      if (schedule === null) throw noSchedule(name)
      return jsonText(c, withData(schedule))
    },
    async 'DELETE /v1/schedules/:name'(c) {
      const name = nameOf(c.req.param('name'))
      if (!(await deleteSchedule(db, name))) throw noSchedule(name)
      return c.body(null, 204)
    },
    'POST /v1/schedules/:name/pause': act(async (name) => withData(await pauseSchedule(db, name))),
    'POST /v1/schedules/:name/resume': act(async (name) => withData(await resumeSchedule(db, name))),
    'POST /v1/schedules/:name/run': act(async (name, c) => JSON.stringify(await runNow(dbOf(c, db), name))),
  }
}

/** The data is cut out of the text, as for events. */
function parseSchedule(body: string): NewSchedule {
  const { data: _, ...rest } = parseBody(scheduleBody, parseJson(body, 'body', 1))
  const members = objectSlices(body, 'body')
  objectSlices(members.get('target') ?? '{}', 'target')
  const dataText = members.get('data') ?? ''
  if (isLongerThan(dataText, maxDataBytes)) throw tooLarge('data', maxDataBytes)
  return { ...rest, dataText }
}

/** An action whose body is missing or an empty object. */
function act(run: (name: string, c: RouteContext) => Promise<string>): Handler<string> {
  return async (c) => {
    const name = nameOf(c.req.param('name') ?? '')
    parseBody(nothing, await readOptionalObject(c.req.raw))
    return jsonText(c, await run(name, c))
  }
}

function nameOf(name: string): string {
  assertReadableName('schedule', name)
  return name
}
