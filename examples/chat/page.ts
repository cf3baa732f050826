import { followRun } from 'millrace/live'
import type { answer } from './app.ts'

const chat = new URLSearchParams(location.search).get('chat')
const show = (id: string, text: string) =>
  (document.getElementById(id)!.textContent = text)

if (chat)
  followRun<typeof answer>({
    url: '/millrace',
    token: async () =>
      (await fetch(`/chats/${encodeURIComponent(chat)}/token`)).text(),
    onOutput: (chunks) => show('answer', chunks.join('')),
    onChange: ({ state }) => show('state', state),
    onError: ({ message }) => show('state', message),
  })
