import { CommanderError, type Command } from 'commander'
import { isMillraceError } from '../base/errors/millrace-error.ts'
import { withEnvFiles } from '../runtime/node/env-files.ts'
import { explainError } from './explain-error.ts'
import type { Cli, Io } from './io.ts'
import { printable } from './printable.ts'
import { createProgram } from './program.ts'
import { createStyle } from './style.ts'

/** The exit code after Ctrl-C, as shells define it: 128 plus the number of SIGINT. */
const interrupted = 130

/** EX_CONFIG of sysexits. Restarting doesn't help, so set `RestartPreventExitStatus=78` in a systemd unit. */
const wrongEnvironment = 78

/**
 * Runs the command line.
 *
 * @param args without the program's own name
 * @returns the exit code: 0, 1 for a failure, 2 for wrong usage, 78 when the database belongs to another
 *   environment (W7), 130 when it was stopped half-way
 */
export async function runCli(args: readonly string[], given: Io): Promise<number> {
  const io: Io = { ...given, ...withEnvFiles(given.env, given.cwd, (line) => complain(given, line)) }
  const cli: Cli = { io, exitCode: 0 }
  const program = createProgram(cli)
  // Commander would take the `--version` of `types set` for the program's, wherever it stands
  if (namesIn(program, args).join(' ') === 'types set') program.enablePositionalOptions()
  try {
    if (args.length === 0) program.outputHelp()
    else await program.parseAsync(args, { from: 'user' })
    return cli.exitCode
  } catch (error) {
    return report(error, cli, namesIn(program, args))
  }
}

/** The names of the command in the arguments, such as `webhooks` and `create`; none if it is unknown. */
function namesIn(program: Command, [name, ...rest]: readonly string[]): string[] {
  const command = program.commands.find((one) => one.name() === name)
  return command === undefined ? [] : [command.name(), ...namesIn(command, rest)]
}

/** @param command the names of the command that failed */
function report(error: unknown, { io }: Cli, command: readonly string[]): number {
  if (!(error instanceof CommanderError)) {
    complain(io, explainError(error, io))
    if (isMillraceError(error) && error.code === 'WRONG_ENVIRONMENT') return wrongEnvironment
    return io.signal.aborted ? interrupted : 1
  }
  // commander reports help and the version as errors too, also the help of a command called without its subcommand
  if (error.exitCode === 0) return 0
  if (error.code === 'commander.help') return 2
  const help = ['millrace', ...command, '--help'].join(' ')
  const lines = error.message.replace(/^error: /, '').split('\n')
  const problem = lines.map((line) => line.trim()).join(' ')
  complain(io, `${problem.trim()} (see \`${help}\`)`)
  return 2
}

function complain(io: Io, message: string): void {
  io.stderr.write(`${createStyle(io.stderr, io.env).red('millrace:')} ${printable(message)}\n`)
}
