import { Inject, Injectable, Logger, Scope } from '@nestjs/common'
import { REQUEST } from '@nestjs/core'

@Injectable({ scope: Scope.REQUEST })
export class AuditService {
  constructor(@Inject(REQUEST) private readonly request: { user: string }) {}

  record(action: string): void {
    Logger.log(`${this.request.user}: ${action}`, 'Audit')
  }
}
