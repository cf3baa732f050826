import { Logger } from '@nestjs/common'
import { days, defineApp } from 'millrace/app'

const logger = new Logger('Millrace')

export const app = defineApp({
  name: 'shop',
  log: {
    debug() {},
    info: (facts, message) => logger.log(message, facts),
    warn: (facts, message) => logger.warn(message, facts),
    error: (facts, message) => logger.error(message, facts),
  },
})

export const events = app.stream<{
  'order.confirmed': { id: string; email: string }
}>('events', {
  retention: { ageMs: days(30) },
})
