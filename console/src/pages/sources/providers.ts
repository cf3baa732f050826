import type { client } from '../../api.ts'

export type Source = Awaited<ReturnType<typeof client.sources.get>>

export const providerLabels: Record<Source['provider'], string> = {
  clerk: 'Clerk',
  discord: 'Discord',
  github: 'GitHub',
  linear: 'Linear',
  meta: 'Meta',
  openai: 'OpenAI',
  paddle: 'Paddle',
  polar: 'Polar',
  resend: 'Resend',
  shopify: 'Shopify',
  slack: 'Slack',
  stripe: 'Stripe',
  svix: 'Svix',
  twilio: 'Twilio',
  vercel: 'Vercel',
  'standard-webhooks': 'Standard Webhooks',
  hmac: 'Custom HMAC',
}
