// Debian's web servers, each with a configuration of its own, on a loopback port.
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { vi } from 'vitest'
import { freePort } from '../../support/free-port.ts'
import { isInstalled } from '../../support/installed.ts'
import type { Certificate } from './certificates.ts'

const modules = '/usr/lib/apache2/modules'
const rules = '/usr/share/modsecurity-crs/rules'
const python = '/usr/bin/python3'

export const hasNginx = isInstalled('nginx', existsSync('/usr/sbin/nginx'))

export const hasRealServers = [
  hasNginx,
  isInstalled(
    'Apache with ModSecurity',
    ['/usr/sbin/apache2', `${modules}/mod_security2.so`, rules].every(existsSync),
  ),
  isInstalled('gunicorn and Django', spawnSync(python, ['-c', 'import gunicorn, django']).status === 0),
].every(Boolean)

export interface RealServer {
  port: number
  signal(name: NodeJS.Signals): void
  stop(): Promise<void>
}

/** Runs the command in a new folder with these files, and waits until it listens. */
async function start(
  port: number,
  files: Record<string, string | Buffer>,
  command: (folder: string) => string[],
): Promise<RealServer> {
  const folder = mkdtempSync(join(tmpdir(), 'millrace-server-'))
  // started by root, a server continues as another user
  chmodSync(folder, 0o777)
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text)
  const [program, ...options] = command(folder)
  // in a group of its own, because Apache signals its whole group when it stops
  const child = spawn(program!, options, { cwd: folder, detached: true, stdio: ['ignore', 'ignore', 'pipe'] })
  let said = ''
  child.stderr.on('data', (text) => (said += String(text)))
  const exited = once(child, 'exit')
  async function stop(): Promise<void> {
    child.kill('SIGTERM')
    await exited
    rmSync(folder, { recursive: true, force: true })
  }
  await vi
    .waitFor(() => once(connect(port, '127.0.0.1').resume().end(), 'close'), { timeout: 60_000 })
    .catch(async (cause: unknown) => {
      await stop()
      throw new Error(`${program} did not come up: ${said}`, { cause })
    })
  return { port, signal: (name) => void child.kill(name), stop }
}

const djangoApp = `
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse, JsonResponse, StreamingHttpResponse
from django.urls import path

def broken_off():
    yield 'ok'
    raise RuntimeError('after the status')

def view(request, name):
    if name != 'unread':
        request.body
    if name == 'no-content':
        return JsonResponse({}, status=204)
    if name == 'broken-off':
        return StreamingHttpResponse(broken_off())
    response = HttpResponse('ok', status=503 if name == 'busy' else 200)
    if name == 'long-header':
        response['Content-Security-Policy'] = 'a' * 20000
    return response

settings.configure(ROOT_URLCONF=__name__, SECRET_KEY='test', ALLOWED_HOSTS=['*'], MIDDLEWARE=['django.middleware.common.CommonMiddleware'])
urlpatterns = [path('<name>', view)]
application = get_wsgi_application()
`

/** Django, with the paths `ok`, `busy`, `no-content`, `broken-off`, `long-header` and `unread`. */
export async function startGunicorn(worker: 'sync' | 'gthread'): Promise<RealServer> {
  const port = await freePort()
  return start(port, { 'hooks.py': djangoApp }, () => [
    python,
    '-m',
    'gunicorn',
    `--bind=127.0.0.1:${port}`,
    `--worker-class=${worker}`,
    '--graceful-timeout=1',
    'hooks',
  ])
}

/**
 * A proxy for the given port, which closes each connection after five requests. With a certificate, it also speaks HTTP/2.
 * Several ports get requests in turn, and a request that one of them fails isn't passed to the next.
 */
export async function startNginx(
  upstream: number | number[],
  certificate?: Certificate,
): Promise<RealServer> {
  const port = await freePort()
  const folders = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path ${name};`,
  )
  const servers = [upstream].flat().map((one) => `server 127.0.0.1:${one} max_fails=0;`)
  const conf = `daemon off;
pid nginx.pid;
events {}
http {
  access_log off;
  ${folders.join(' ')}
  keepalive_requests 5;
  proxy_buffering off;
  proxy_buffer_size 32k;
  proxy_buffers 4 32k;
  proxy_next_upstream off;
  upstream app { ${servers.join(' ')} }
  server {
    listen 127.0.0.1:${port} ${certificate ? 'ssl http2; ssl_certificate cert; ssl_certificate_key key' : ''};
    location / { proxy_pass http://app; }
    location /small { client_max_body_size 1k; }
    location /cookie { add_header Set-Cookie "id=a\x01b"; return 200 ok; }
    location /dropped { return 444; }
  }
}
`
  return start(port, { 'nginx.conf': conf, ...certificate }, (folder) => [
    '/usr/sbin/nginx',
    '-p',
    folder,
    '-c',
    'nginx.conf',
    '-e',
    'stderr',
  ])
}

/** A proxy for the given port, behind OWASP's core rules. They are set to refuse a request for anything that they note up to level 3. */
export async function startApache(upstream: number): Promise<RealServer> {
  const port = await freePort()
  const loaded = ['mpm_event', 'authz_core', 'unique_id', 'proxy', 'proxy_http', 'http2', 'security2']
  const conf = `${loaded.map((name) => `LoadModule ${name}_module ${modules}/mod_${name}.so`).join('\n')}
Listen 127.0.0.1:${port}
ServerName localhost
User nobody
Group nogroup
PidFile apache.pid
ErrorLog "|/bin/cat"
Protocols h2c http/1.1
MaxKeepAliveRequests 5
ProxyPass / http://127.0.0.1:${upstream}/ responsefieldsize=32768
SecRuleEngine On
Include /etc/modsecurity/crs/crs-setup.conf
SecAction "id:1,phase:1,pass,nolog,setvar:tx.paranoia_level=3,setvar:tx.inbound_anomaly_score_threshold=1"
Include ${rules}/REQUEST-*.conf
# The tests have an address in place of a name.
SecRuleRemoveById 920350
`
  return start(port, { 'apache.conf': conf }, (folder) => [
    '/usr/sbin/apache2',
    '-d',
    folder,
    '-f',
    'apache.conf',
    '-DFOREGROUND',
  ])
}
