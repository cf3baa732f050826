// On Node, the built package loads this file with the first call: see scripts/drizzle-modules.mjs.
import { context, ProxyTracerProvider, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api'

const api = {
  context,
  trace,
  ProxyTracerProvider,
  kinds: {
    client: SpanKind.CLIENT,
    producer: SpanKind.PRODUCER,
    consumer: SpanKind.CONSUMER,
    internal: SpanKind.INTERNAL,
  },
  errorCode: SpanStatusCode.ERROR,
  /** What the API delegates to until OpenTelemetry is set up. */
  noProvider: new ProxyTracerProvider().getDelegate(),
}

/** What spans take from OpenTelemetry's API. */
export function loadTracing(): typeof api {
  return api
}
