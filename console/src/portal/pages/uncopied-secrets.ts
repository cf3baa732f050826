// The server tells a secret only once. If the customer leaves its view too early, the endpoint's settings show it again.
// It stays in memory, so a reload or another customer's link ends it.
const secrets = new Map<string, string>()

export function keepSecret(endpointId: string, secret: string): void {
  secrets.set(endpointId, secret)
}

export function uncopiedSecret(endpointId: string): string | undefined {
  return secrets.get(endpointId)
}

export function forgetSecret(endpointId: string): void {
  secrets.delete(endpointId)
}
