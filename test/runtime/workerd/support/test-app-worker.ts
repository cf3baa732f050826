import { defineApp } from 'millrace/app'
import { testApp } from 'millrace/testing'

export default {
  fetch: (): Promise<Response> =>
    testApp(defineApp()).then(
      () => Response.json(null),
      ({ code, message }) => Response.json({ code, message }),
    ),
}
