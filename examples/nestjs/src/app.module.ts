import { Module } from '@nestjs/common'
import { ConfigModule } from '@nestjs/config'
import { AuditModule } from './audit/audit.module.js'
import { app } from './millrace.js'
import { OrdersModule } from './orders/orders.module.js'

@Module({ imports: [ConfigModule.forRoot(), OrdersModule, AuditModule] })
export class AppModule {
  // waits for running jobs, before any imported module closes
  onModuleDestroy() {
    return app.close()
  }
}
