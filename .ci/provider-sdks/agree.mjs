// Each function takes a request that Millrace has signed, and returns whether the provider's own library accepts it.
// None of them uses the network.
import { LinearWebhookClient } from '@linear/sdk/webhooks'
import * as github from '@octokit/webhooks-methods'
import { Paddle } from '@paddle/paddle-node-sdk'
import * as polar from '@polar-sh/sdk/webhooks'
import '@shopify/shopify-api/adapters/web-api'
import { shopifyApi } from '@shopify/shopify-api'
import { isValidSlackRequest } from '@slack/bolt'
import discord from 'discord-interactions'
import OpenAI from 'openai'
import { Stripe } from 'stripe'
import { Webhook } from 'svix'
import twilio from 'twilio'

const svix = ({ body, headers, secret }) => new Webhook(secret).verify(body, headers)

export const verifiers = {
  stripe: ({ body, headers, secret }) =>
    Stripe.webhooks.constructEvent(body, headers['stripe-signature'], secret),
  github: ({ body, headers, secret }) => github.verify(secret, body, headers['x-hub-signature-256']),
  async shopify({ url, body, headers, secret }) {
    const { webhooks } = shopifyApi({
      apiKey: 'none',
      apiSecretKey: secret,
      hostName: 'app.example',
      apiVersion: 'unstable',
      logger: { log() {} },
    })
    return (await webhooks.validate({ rawBody: body, rawRequest: new Request(url, { headers }) })).valid
  },
  slack: ({ body, headers, secret }) => isValidSlackRequest({ signingSecret: secret, body, headers }),
  twilio: ({ url, body, headers, secret }) =>
    twilio.validateRequest(
      secret,
      headers['x-twilio-signature'],
      url,
      Object.fromEntries(new URLSearchParams(body)),
    ),
  paddle: ({ body, headers, secret }) =>
    new Paddle('none').webhooks.isSignatureValid(body, secret, headers['paddle-signature']),
  linear: ({ body, headers, secret }) =>
    new LinearWebhookClient(secret).verify(Buffer.from(body), headers['linear-signature']),
  discord: ({ body, headers, secret }) =>
    discord.verifyKey(body, headers['x-signature-ed25519'], headers['x-signature-timestamp'], secret),
  openai: ({ body, headers, secret }) =>
    new OpenAI({ apiKey: 'none' }).webhooks.unwrap(body, headers, secret),
  polar({ body, headers, secret }) {
    try {
      return polar.validateEvent(body, headers, secret)
    } catch (error) {
      // after the signature, it checks the payload, and a sample only has the envelope
      return error.name === 'SDKValidationError'
    }
  },
  svix,
  clerk: svix,
  resend: svix,
}

const body = '{"id":"evt_1","type":"signed","name":"Zoë"}'

/** The other way round, where a library can sign: each function returns a request. */
export const signers = {
  stripe: ({ secret }) => ({
    body,
    headers: { 'stripe-signature': Stripe.webhooks.generateTestHeaderString({ payload: body, secret }) },
  }),
  github: async ({ secret }) => ({
    body,
    headers: { 'x-hub-signature-256': await github.sign(secret, body) },
  }),
  svix: signAsSvix,
  'polar with a newer secret': signAsSvix,
  twilio: ({ url, secret }) => ({
    body: 'b=2&B=Zo%C3%AB+x&b=1&b=2&a=',
    headers: {
      'content-type': 'application/x-www-form-urlencoded',
      'x-twilio-signature': twilio.getExpectedTwilioSignature(secret, url, {
        b: ['2', '1', '2'],
        B: 'Zoë x',
        a: '',
      }),
    },
  }),
  'twilio with JSON and a shared key'({ url, secret }) {
    const query = `?bodySHA256=${twilio.getExpectedBodyHash(body)}`
    const headers = {
      'x-twilio-signature': twilio.getExpectedTwilioSignature(secret, url + query, {}, 'HMAC_SHA256'),
      'x-twilio-webhooks-signature-settings': 'key=k,algorithm=HMAC_SHA256',
    }
    return { query, body, headers }
  },
}

function signAsSvix({ secret }) {
  const now = new Date()
  const signature = new Webhook(secret).sign('msg_1', now, body)
  return {
    body,
    headers: {
      'svix-id': 'msg_1',
      'svix-timestamp': String(Math.floor(now / 1000)),
      'svix-signature': signature,
    },
  }
}
