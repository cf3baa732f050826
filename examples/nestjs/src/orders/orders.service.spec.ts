import { readFileSync } from 'node:fs'
import { Test } from '@nestjs/testing'
import { testApp } from 'millrace/testing'
import { expect, it, onTestFinished, vi } from 'vitest'
import { app } from '../millrace.js'
import { MailService } from './mail.service.js'
import { OrdersModule } from './orders.module.js'
import { OrdersService } from './orders.service.js'

it('confirms an order', { timeout: 120_000 }, async () => {
  const test = await testApp(app)
  onTestFinished(test.close)
  await test.pglite.exec(readFileSync('schema.sql', 'utf8'))
  vi.stubEnv('DATABASE_URL', await test.listen())

  const mail = { send: vi.fn<MailService['send']>() }
  const nest = await Test.createTestingModule({ imports: [OrdersModule] })
    .overrideProvider(MailService)
    .useValue(mail)
    .compile()
  onTestFinished(() => nest.close())

  const { id } = await nest.get(OrdersService).place('ada@example.com')
  await test.runUntilIdle()
  expect(mail.send).toHaveBeenCalledWith(
    'ada@example.com',
    `Thank you for order ${id}`,
  )
})
