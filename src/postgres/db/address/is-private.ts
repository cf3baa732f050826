/** Kubernetes's `db.namespace` looks like any other domain, so only its IP address shows that it is private. */
const privateName = /^(?!\d+$|0x)[^.:]+$|\.(localhost|local|internal|svc)$/

/** Loopback, the private and link-local ranges, shared address space (VPNs), and the services of Google's Kubernetes. */
const privateIpv4 =
  /^(?=(\d+\.){3}\d+$)(0\.|10\.|127\.|169\.254\.|172\.(1[6-9]|2\d|3[01])\.|192\.168\.|100\.(6[4-9]|[7-9]\d|1[01]\d|12[0-7])\.|34\.118\.2(2[4-9]|3\d)\.)/
const privateIpv6 = /^(::1$|f[cd][\da-f]{2}:|fe[89ab][\da-f]:)/

/** Whether a host is a socket's folder, or has a name or an IP address that only private networks have. */
export function isPrivateHost(given: string): boolean {
  const host = given.toLowerCase().replace(/^\[|\]$|\.$|^::ffff:(?=.*\.)/g, '')
  return host.startsWith('/') || [privateName, privateIpv4, privateIpv6].some((form) => form.test(host))
}
