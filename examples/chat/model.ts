import { simulateReadableStream } from 'ai'
import { MockLanguageModelV3 } from 'ai/test'

const sentence = 'A millrace is the channel that carries water to a mill wheel. '
const usage = {
  inputTokens: { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0 },
  outputTokens: { total: 1, text: 1, reasoning: 0 },
}

/** The AI SDK's mock: 50 words a second, and never the same answer twice. Put your provider's model here. */
export const model = new MockLanguageModelV3({
  async doStream() {
    const length = Number(process.env.SENTENCES ?? 30)
    const text = `Draft ${crypto.randomUUID().slice(0, 8)}: ${sentence.repeat(length)}`
    const words = text.split(/(?<= )/)
    return {
      stream: simulateReadableStream({
        chunkDelayInMs: 20,
        chunks: [
          { type: 'text-start', id: 't' },
          ...words.map((delta) => ({
            type: 'text-delta' as const,
            id: 't',
            delta,
          })),
          { type: 'text-end', id: 't' },
          { type: 'finish', finishReason: { unified: 'stop', raw: 'stop' }, usage },
        ],
      }),
    }
  },
})
