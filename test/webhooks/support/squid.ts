import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished, vi } from 'vitest'
import { freePort } from '../../support/free-port.ts'
import { isInstalled } from '../../support/installed.ts'

const program = '/usr/sbin/squid'
const passwordCheck = '/usr/lib/squid/basic_ncsa_auth'

/** Whether Debian's Squid is on this machine (`apt-get install squid`). */
export const hasSquid = isInstalled('Squid', existsSync(program) && existsSync(passwordCheck))

/** Where its connections come from. */
export const squidSource = '127.0.0.7'

/** Starts a Squid that lets the user `millrace` open tunnels to these ports of 127.0.0.1. It ends with the test. */
export async function startSquid(
  password: string,
  ports: number[],
): Promise<{ port: number; kill(): Promise<void> }> {
  const folder = mkdtempSync(join(tmpdir(), 'millrace-squid-'))
  const [file, users] = [join(folder, 'squid.conf'), join(folder, 'users')]
  const port = await freePort()
  writeFileSync(users, `millrace:${spawnSync('openssl', ['passwd', '-apr1', password]).stdout.toString()}`)
  writeFileSync(file, settings(port, users, ports))
  // started by root, it continues as another user
  for (const path of [folder, file, users]) chmodSync(path, 0o755)
  const child = spawn(program, ['-N', '-d1', '-n', `millrace${port}`, '-f', file], { cwd: folder })
  let said = ''
  child.stderr.on('data', (text) => (said += String(text)))
  const exited = once(child, 'exit')
  async function kill(): Promise<void> {
    // SIGKILL would leave its shared memory behind
    child.kill('SIGINT')
    await exited
    rmSync(folder, { recursive: true, force: true })
  }
  onTestFinished(kill)
  await vi
    .waitFor(() => once(connect(port, '127.0.0.1').resume().end(), 'close'), { timeout: 60_000 })
    .catch((cause: unknown) => Promise.reject(new Error(`Squid did not come up: ${said}`, { cause })))
  return { port, kill }
}

function settings(port: number, users: string, ports: number[]): string {
  return `http_port 127.0.0.1:${port}
tcp_outgoing_address ${squidSource}
auth_param basic program ${passwordCheck} ${users}
acl known proxy_auth REQUIRED
acl here dst -n 127.0.0.1/32
acl SSL_ports port ${ports.join(' ')}
http_access deny !known
http_access allow CONNECT here SSL_ports
http_access deny all
visible_hostname localhost
dns_nameservers 127.0.0.1
pid_filename none
access_log none
cache_log /dev/null
cache_mem 0 MB
pinger_enable off
shutdown_lifetime 0 seconds
max_filedescriptors 1024
`
}
