import { NestFactory } from '@nestjs/core'
import { startWithServer } from 'millrace/app'
import { expressHandler } from 'millrace/express'
import { AppModule } from './app.module.js'
import { app } from './millrace.js'

const nest = await NestFactory.create(AppModule)
nest.use(expressHandler(app))
nest.enableShutdownHooks()
await nest.listen(process.env.PORT ?? 3000)

// in production, the worker runs the jobs
const isProduction = process.env.NODE_ENV === 'production'
await startWithServer(app, isProduction ? { jobs: [] } : {})
