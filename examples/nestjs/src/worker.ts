import { NestFactory } from '@nestjs/core'
import { AppModule } from './app.module.js'
import { AuditJobs } from './audit/audit.jobs.js'
import { app } from './millrace.js'
import { OrdersService } from './orders/orders.service.js'

const nest = await NestFactory.createApplicationContext(AppModule)
nest.enableShutdownHooks()

await app.start({
  jobs: [nest.get(OrdersService).confirmJob, nest.get(AuditJobs).auditJob],
})
