// `npm start`: runs `millrace dev`, and in it the example of examples/start.
import { createProcessIo } from '../../src/cli/process-io.ts'
import { runCli } from '../../src/cli/run.ts'
import { createExampleGuest } from './example-guest.ts'

const io = createProcessIo()
process.exitCode = await runCli(['dev', ...process.argv.slice(2)], {
  ...io,
  guest: createExampleGuest(io.signal),
})
