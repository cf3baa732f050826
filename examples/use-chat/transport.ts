import type { ChatTransport, UIMessage, UIMessageChunk } from 'ai'
import { followRun } from 'millrace/live'

/** The messages up to the last question, and a token for the run that answers it. */
interface Chat {
  messages: UIMessage[]
  token?: string
}

export async function fetchChat(id: string, init?: RequestInit): Promise<Chat> {
  const response = await fetch(`/chats/${encodeURIComponent(id)}`, init)
  if (!response.ok) throw new Error(`The server answered ${response.status}.`)
  return response.json()
}

/** Lets `useChat` read its answers from runs. `onRestart`: the answer so far is void. */
export function runTransport(onRestart: () => void): ChatTransport<UIMessage> {
  return {
    // or `useChat` would add to an answer that has an open tool call
    resumeStreamIsReplay: true,
    async sendMessages({ chatId, messages, abortSignal }) {
      const { token } = await fetchChat(chatId, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(messages),
        signal: abortSignal,
      })
      return chunksOf(token!, onRestart)
    },
    async reconnectToStream({ chatId }) {
      const { token } = await fetchChat(chatId)
      return token ? chunksOf(token, onRestart) : null
    },
  }
}

function chunksOf(token: string, onRestart: () => void) {
  let stop: () => void
  return new ReadableStream<UIMessageChunk>({
    start(stream) {
      function end(errorText?: string) {
        stop()
        if (errorText) stream.enqueue({ type: 'error', errorText })
        stream.close()
      }
      stop = followRun<unknown, unknown, UIMessageChunk>({
        url: '/millrace',
        token,
        onChunk: (chunk) => stream.enqueue(chunk),
        onRestart,
        onChange({ state, endedAt }) {
          if (endedAt) end(state === 'succeeded' ? undefined : `Answer ${state}.`)
        },
        onError: ({ message }) => end(message),
      })
    },
    cancel: () => stop(),
  })
}
