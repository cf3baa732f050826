import { Injectable } from '@nestjs/common'
import { ContextIdFactory, ModuleRef } from '@nestjs/core'
import { app, events } from '../millrace.js'
import { AuditService } from './audit.service.js'

@Injectable()
export class AuditJobs {
  constructor(private readonly modules: ModuleRef) {}

  readonly auditJob = app.job(
    'audit-order',
    { on: events.on('order.confirmed') },
    async ({ data }) => {
      const context = ContextIdFactory.create()
      // what @Inject(REQUEST) gets in this run
      this.modules.registerRequestByContextId({ user: data.email }, context)
      const audit = await this.modules.resolve(AuditService, context)
      audit.record(`confirmed order ${data.id}`)
    },
  )
}
