import { slowdownWords } from './health-words.ts'
import { isChat } from './webhook-formats.ts'

/** What an operator can do about slowdowns. Slack and Discord have their own rate, so a rate limit doesn't help there. */
export function slowdownAdvice(webhook: Parameters<typeof isChat>[0]): string {
  return isChat(webhook)
    ? slowdownWords.chatAdvice
    : 'Raise the endpoint’s limit, or set the webhook’s rate limit just below it.'
}
