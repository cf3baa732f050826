import { Injectable } from '@nestjs/common'
import postgres from '@prisma/orm-postgres/runtime'
import { contract } from './contract.js'

@Injectable()
export class PrismaService {
  readonly db = postgres({ contract, url: process.env.DATABASE_URL! })

  onApplicationShutdown() {
    return this.db.close()
  }
}
