import { Module } from '@nestjs/common'
import { AuditJobs } from './audit.jobs.js'
import { AuditService } from './audit.service.js'

@Module({ providers: [AuditJobs, AuditService] })
export class AuditModule {}
