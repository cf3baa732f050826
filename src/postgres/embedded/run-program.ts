import { execFile } from 'node:child_process'

/** The system user to run a program as; empty: the current one. */
export interface Identity {
  uid?: number
  gid?: number
}

/** Runs a program and waits for its end. */
export function runProgram(
  file: string,
  args: readonly string[],
  options: Identity & { timeout?: number } = {},
): Promise<{ ok: boolean; output: string }> {
  return new Promise((resolve) => {
    execFile(file, args, { timeout: 120_000, ...programOptions(options) }, (error, stdout, stderr) =>
      resolve({ ok: error === null, output: (stdout + stderr).trim() || (error?.message ?? '') }),
    )
  })
}

/**
 * The working directory is `/`, because the program's user may have no access to ours. Messages are in English, and
 * there are no PG* variables, because PGDATA, PGPORT and others would change our server.
 */
export function programOptions(
  identity: Identity,
): Identity & { cwd: string; env: NodeJS.ProcessEnv; windowsHide: true } {
  const own = Object.entries(process.env).filter(([name]) => !/^(PG|LC_)/.test(name))
  return { ...identity, cwd: '/', env: { ...Object.fromEntries(own), LC_ALL: 'C' }, windowsHide: true }
}
