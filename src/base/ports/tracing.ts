import type { Span, SpanContext } from '@opentelemetry/api'
import { withoutValues } from '../errors/query-values.ts'
import { describeError } from '../errors/describe-error.ts'
import { loadTracing } from './tracing-package.ts'

/** What a span is about. */
export interface SpanDetails<Result> {
  name: string
  kind: 'client' | 'producer' | 'consumer' | 'internal'
  /** The `traceparent` of the parent span. Default: the active span. */
  parent?: string | undefined
  attributes: Record<string, string | number>
  /** Returns a problem if the result contains one. */
  problemOf?: (result: Result) => string | undefined
  /** Whether a thrown error is no problem. Default: it is one. */
  isExpected?: (error: unknown) => boolean
  /** If it aborts with a `TimeoutError`, the span ends with that error, because the work may never end. */
  signal?: AbortSignal | undefined
}

/**
 * Runs work in a span, if OpenTelemetry is set up.
 *
 * @param work gets the `traceparent` to pass on: that of the span, or of its parent
 */
export function inSpan<Result>(
  details: SpanDetails<Result>,
  work: (traceparent: string | undefined) => Promise<Result>,
): Promise<Result> {
  return isTracing() ? record(details, work) : work(details.parent)
}

/**
 * Runs a write whose events or messages pass on the trace.
 *
 * @param given the `traceparent` from the caller; ignored if it is invalid
 * @param write gets the `traceparent` for the headers, if there is one
 */
export function inWriteSpan<Result>(
  verb: 'publish' | 'send',
  destination: string,
  given: string | undefined,
  write: (traceparent: string | undefined) => Promise<Result>,
): Promise<Result> {
  const parent = validTraceparent(given)
  if (!isTracing()) return write(parent)
  const attributes = { 'messaging.system': 'millrace', 'messaging.destination.name': destination }
  return inSpan({ name: `${verb} ${destination}`, kind: 'producer', parent, attributes }, write)
}

/** Whether spans are recorded, for callers that would otherwise not even collect the details. */
export function isTracing(): boolean {
  if (!(registry in globalThis)) return false
  const { trace, ProxyTracerProvider, noProvider } = loadTracing()
  const provider = trace.getTracerProvider()
  // a provider of another class was registered by another copy of the package
  return !(provider instanceof ProxyTracerProvider) || provider.getDelegate() !== noProvider
}

/** The `traceparent` of the active span. */
export function activeTraceparent(): string | undefined {
  if (!(registry in globalThis)) return undefined
  const { trace, context } = loadTracing()
  const span = trace.getSpan(context.active())
  return span && validTraceparent(traceparentOf(span))
}

/** Returns a `traceparent` if it is valid. Source: W3C Trace Context, section 3.2. */
export function validTraceparent(text: string | null | undefined): string | undefined {
  return text && pattern.test(text) ? text : undefined
}

const pattern = /^[\da-f]{2}-(?!0{32})([\da-f]{32})-(?!0{16})([\da-f]{16})-([\da-f]{2})$/

/** Every copy of the API keeps there what has been registered. Without it, the package needn't be loaded. */
const registry = Symbol.for('opentelemetry.js.api.1')

async function record<Result>(
  { name, kind, parent, attributes, problemOf, isExpected, signal }: SpanDetails<Result>,
  work: (traceparent: string | undefined) => Promise<Result>,
): Promise<Result> {
  const { trace, context, kinds, errorCode } = loadTracing()
  const active = context.active()
  const above = parent === undefined ? active : trace.setSpanContext(active, remoteSpan(parent))
  const span = trace.getTracer('millrace').startSpan(name, { kind: kinds[kind], attributes }, above)
  const run = (): Promise<Result> => work(validTraceparent(traceparentOf(span)) ?? parent)
  let hasEnded = false
  function end(problem: string | undefined): void {
    if (hasEnded) return
    hasEnded = true
    if (problem !== undefined) span.setStatus({ code: errorCode, message: withoutValues(problem) })
    span.end()
  }
  signal?.addEventListener('abort', () => {
    const reason = signal.reason as Error | undefined
    if (reason?.name === 'TimeoutError') end(reason.message)
  })
  try {
    const result = await context.with(trace.setSpan(above, span), run)
    end(problemOf?.(result))
    return result
  } catch (error) {
    if (isExpected?.(error)) end(undefined)
    else end(error instanceof Error ? error.message : describeError(error))
    throw error
  }
}

function traceparentOf(span: Span): string {
  const { traceId, spanId, traceFlags } = span.spanContext()
  return `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, '0')}`
}

/** A span of another process, with the fields that a parent needs. */
function remoteSpan(traceparent: string): SpanContext {
  const [, traceId = '', spanId = '', flags = ''] = pattern.exec(traceparent) ?? []
  return { traceId, spanId, traceFlags: Number.parseInt(flags, 16), isRemote: true }
}
