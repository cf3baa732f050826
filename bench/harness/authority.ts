import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** A certificate authority with a root and an intermediate certificate, like the public ones. It needs OpenSSL 3. */
export interface Authority {
  /** The root certificate, for NODE_EXTRA_CA_CERTS. */
  rootPath: string
  /** A key and its chain of certificates, in PEM. */
  issue(addresses: string[]): { key: string; cert: string }
  remove(): void
}

export function createAuthority(): Authority {
  const cwd = mkdtempSync(join(tmpdir(), 'millrace-bench-ca-'))
  const read = (file: string): string => readFileSync(join(cwd, file), 'utf8')
  const signedBy = (name: string): string => `-CA ${name}.pem -CAkey ${name}.key`
  function create(name: string, options: string): void {
    const key = `-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ${name}.key`
    const command = `req -x509 -config /dev/null -subj /CN=${name} -out ${name}.pem ${key} ${options}`
    execFileSync('openssl', command.split(' '), { cwd, stdio: 'pipe' })
  }
  const maySign = '-addext basicConstraints=critical,CA:true'
  create('root', maySign)
  create('intermediate', `${maySign} ${signedBy('root')}`)
  return {
    rootPath: join(cwd, 'root.pem'),
    issue(addresses) {
      create('leaf', `-addext subjectAltName=IP:${addresses.join(',IP:')} ${signedBy('intermediate')}`)
      return { key: read('leaf.key'), cert: read('leaf.pem') + read('intermediate.pem') }
    },
    remove: () => rmSync(cwd, { recursive: true, force: true }),
  }
}
