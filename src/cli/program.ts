import { Command, Help } from 'commander'
import { addAdopt } from './adopt.ts'
import { addBackfill } from './backfill.ts'
import { addDeployments } from './deployments.ts'
import { assertOneDatabaseIn } from './chosen-database.ts'
import { addDev } from './dev.ts'
import { addDoctor } from './doctor/doctor.ts'
import { addErase } from './erase.ts'
import { addForward } from './forward.ts'
import { addGrants } from './grants.ts'
import { addImport } from './import/import.ts'
import { addInit } from './init/init.ts'
import type { Cli } from './io.ts'
import { addListen } from './listen/listen.ts'
import { addMigrate } from './migrate.ts'
import { version } from '../base/api/version.ts'
import { addPublish } from './publish/publish.ts'
import { checkRepeatedOptions } from './repeated-options.ts'
import { addReseal } from './reseal.ts'
import { addConsumers } from './consumers.ts'
import { addRetention } from './retention.ts'
import { addRing } from './ring.ts'
import { addServe } from './serve.ts'
import { addSources } from './sources/sources.ts'
import { hasColors, createStyle } from './style.ts'
import { addTail } from './tail.ts'
import { addTypes } from './types/types.ts'
import { checkLists } from './unclear-lists.ts'
import { addVercelQueue } from './vercel-queue.ts'
import { addWebhooks } from './webhooks.ts'
import { addAgents } from './work/agents.ts'
import { addJobs } from './work/jobs.ts'
import { addKeys } from './work/keys.ts'
import { addLocks } from './work/locks.ts'
import { addNotify } from './work/notify.ts'
import { addQueues } from './work/queues.ts'
import { addSchedules } from './work/schedules.ts'
import { addTenants } from './work/tenants.ts'
import { addTopics } from './work/topics.ts'
import { addWorkers } from './work/workers.ts'

const settingsHelp = `
Settings, from the environment or from .dev.vars, .env.local and .env:
  MILLRACE_URL       the address of the server (default: the one started in this folder,
                     or http://localhost:8787)
  MILLRACE_KEY       its API key (default: .millrace/root-key, written by the server
                     that was started in this folder)
  MILLRACE_DATA_DIR  the data folder, if it is not .millrace
  DATABASE_URL       the database, for commands that use it directly (default for dev,
                     migrate, adopt, reseal and doctor: the embedded one)
  NO_COLOR           no colours

Try it (with \`millrace dev\` running in this folder):
  $ millrace listen --stream orders
  $ millrace publish orders '{"total":42}' --type order.created --key order-1
  $ millrace tail orders --from start`

/** The whole command line. It runs and prints nothing until it is parsed. */
export function createProgram(cli: Cli): Command {
  const program = new Command('millrace')
    .description('Durable event streams in your own Postgres, delivered as signed webhooks.')
    .version(version, '-V, --version', 'print the version')
    .helpOption('-h, --help', 'print help')
    .exitOverride()
    .hook('preAction', () => assertOneDatabaseIn(cli.io))
    .hook('preAction', (_, command) => checkLists(command, cli.io))
  dress(program, cli)
  program.commandsGroup('Run it:')
  addInit(program, cli)
  addDev(program, cli)
  addServe(program, cli)
  addForward(program, cli)
  addVercelQueue(program, cli)
  program.commandsGroup('Use a running server:')
  addPublish(program, cli)
  addTail(program, cli)
  addListen(program, cli)
  addTypes(program, cli)
  addRetention(program, cli)
  addErase(program, cli)
  addConsumers(program, cli)
  addWebhooks(program, cli)
  addSources(program, cli)
  addImport(program, cli)
  addTenants(program, cli)
  addAgents(program, cli)
  addJobs(program, cli)
  addWorkers(program, cli)
  addQueues(program, cli)
  addTopics(program, cli)
  addLocks(program, cli)
  addSchedules(program, cli)
  addNotify(program, cli)
  addKeys(program, cli)
  addRing(program, cli)
  program.commandsGroup('Use the database directly:')
  addMigrate(program, cli)
  addGrants(program, cli)
  addAdopt(program, cli)
  addDeployments(program, cli)
  addBackfill(program, cli)
  addReseal(program, cli)
  addDoctor(program, cli)
  program.addHelpCommand(
    new Command('help').argument('[command]').description('print the help of a command').helpGroup('More:'),
  )
  checkRepeatedOptions(program, cli.io)
  return program.addHelpText('after', settingsHelp)
}

/** Sends output to `io`. Only runCli prints errors. */
function dress(program: Command, { io }: Cli): void {
  const style = createStyle(io.stdout, io.env)
  program
    .configureOutput({
      writeOut: (text) => io.stdout.write(text),
      writeErr: (text) => io.stderr.write(text),
      outputError: () => {},
      getOutHelpWidth: () => Math.min(io.stdout.columns, 100),
      getOutHasColors: () => hasColors(io.stdout, io.env),
    })
    .configureHelp({
      // a wider column would push the summaries out of the terminal
      subcommandTerm(command) {
        const term = Help.prototype.subcommandTerm(command)
        return term.length > 32 ? term.replace(' [options]', '') : term
      },
      styleTitle: (text) => style.bold(text),
      styleCommandText: (text) => style.cyan(text),
      styleSubcommandTerm: (text) => style.cyan(text),
      styleOptionTerm: (text) => style.cyan(text),
    })
}
