// Notes the errors that are created while the modules after this one are evaluated.
const created: string[] = []
const { Error: PlainError } = globalThis
const getRandomValues = crypto.getRandomValues.bind(crypto)

globalThis.Error = new Proxy(PlainError, {
  construct(target, given: [string], newTarget) {
    created.push(given[0])
    return Reflect.construct(target, given, newTarget)
  },
})
PlainError.captureStackTrace = new Proxy(PlainError.captureStackTrace, {
  apply: (target, self, given) => (created.push('captureStackTrace'), Reflect.apply(target, self, given)),
})
// outside of a request, workerd throws an error of its own
crypto.getRandomValues = (list) => (created.push('getRandomValues'), getRandomValues(list))

/** Call this at the top level. */
export function errorsSoFar(): string[] {
  return [...created]
}
