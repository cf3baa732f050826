import { Module } from '@nestjs/common'
import { PrismaModule } from '../prisma/prisma.module.js'
import { MailService } from './mail.service.js'
import { OrdersController } from './orders.controller.js'
import { OrdersService } from './orders.service.js'

@Module({
  imports: [PrismaModule],
  controllers: [OrdersController],
  providers: [OrdersService, MailService],
})
export class OrdersModule {}
