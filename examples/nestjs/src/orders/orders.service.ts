import { Injectable } from '@nestjs/common'
import { z } from 'zod'
import { MailService } from './mail.service.js'
import { app, events } from '../millrace.js'
import { PrismaService } from '../prisma/prisma.service.js'

@Injectable()
export class OrdersService {
  constructor(
    private readonly prisma: PrismaService,
    private readonly mail: MailService,
  ) {}

  readonly confirmJob = app.job(
    'confirm-order',
    { input: z.object({ id: z.string(), email: z.email() }) },
    ({ data }) => this.confirm(data.id, data.email),
  )

  place(email: string) {
    return this.prisma.db.transaction(async (tx) => {
      const order = await tx.orm.public.Order.create({ email })
      await this.confirmJob.send({ id: order.id, email }, { tx })
      return order
    })
  }

  private async confirm(id: string, email: string): Promise<void> {
    await this.mail.send(email, `Thank you for order ${id}`)
    await this.prisma.db.transaction(async (tx) => {
      // A job can run twice, so only the run that changes the row publishes.
      const open = tx.orm.public.Order.where({ id, confirmed: false })
      if ((await open.updateAndCount({ confirmed: true })) === 0) return
      await events.publish(
        { type: 'order.confirmed', key: id, data: { id, email } },
        { tx },
      )
    })
  }
}
