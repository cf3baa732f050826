/** With the libraries of Standard Webhooks, which take the secret as it is shown. */
export const secretCode = {
  JavaScript: `// npm install standardwebhooks
import { Webhook } from 'standardwebhooks'

export async function POST(request) {
  const webhook = new Webhook(process.env.WEBHOOK_SECRET)
  const body = await request.text()
  // throws if the signature is wrong
  const event = webhook.verify(body, Object.fromEntries(request.headers))
  console.log(event.type, event.data)
  return new Response(null, { status: 204 })
}`,
  Python: `# pip install standardwebhooks
import os
from flask import Flask, request
from standardwebhooks.webhooks import Webhook

app = Flask(__name__)

@app.post("/webhooks")
def receive():
    webhook = Webhook(os.environ["WEBHOOK_SECRET"])
    # raises an error if the signature is wrong
    event = webhook.verify(request.get_data(as_text=True), dict(request.headers))
    print(event["type"], event["data"])
    return "", 204`,
  Go: `// go get github.com/standard-webhooks/standard-webhooks/libraries
import webhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

func receive(w http.ResponseWriter, r *http.Request) {
	webhook, err := webhooks.NewWebhook(os.Getenv("WEBHOOK_SECRET"))
	if err != nil {
		panic(err)
	}
	body, _ := io.ReadAll(r.Body)
	if err := webhook.Verify(body, r.Header); err != nil {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}`,
  Ruby: `# gem install standardwebhooks
require "standardwebhooks"

class WebhooksController < ActionController::API
  def create
    webhook = StandardWebhooks::Webhook.new(ENV.fetch("WEBHOOK_SECRET"))
    headers = %w[webhook-id webhook-timestamp webhook-signature].to_h { |name| [name, request.headers[name]] }
    # raises an error if the signature is wrong
    event = webhook.verify(request.raw_post, headers)
    Rails.logger.info(event)
    head :no_content
  end
end`,
  PHP: `<?php
// composer require standard-webhooks/standard-webhooks
$webhook = new \\StandardWebhooks\\Webhook(getenv('WEBHOOK_SECRET'));
$headers = array_change_key_case(getallheaders());
// throws if the signature is wrong
$event = $webhook->verify(file_get_contents('php://input'), $headers);
error_log($event['type']);
http_response_code(204);`,
}

/** For an endpoint that verifies with a public key. The library of Standard Webhooks doesn't verify v1a. */
export function publicKeyCode(id: string, signature: 'v1a' | 'v2a'): { JavaScript: string } {
  const v2a = `// npm install standardwebhooks
import { WebhookAsymmetric } from 'standardwebhooks'

export async function POST(request) {
  const webhook = new WebhookAsymmetric('${id}', [process.env.WEBHOOK_PUBLIC_KEY])
  const body = await request.text()
  // throws if the signature is wrong
  const event = webhook.verify(body, Object.fromEntries(request.headers))
  console.log(event.type, event.data)
  return new Response(null, { status: 204 })
}`
  const v1a = `import { createPublicKey, verify } from 'node:crypto'

export async function POST(request) {
  const x = Buffer.from(process.env.WEBHOOK_PUBLIC_KEY.replace('whpk_', ''), 'base64').toString('base64url')
  const key = createPublicKey({ format: 'jwk', key: { kty: 'OKP', crv: 'Ed25519', x } })
  const header = (name) => request.headers.get('webhook-' + name) ?? ''
  const body = await request.text()
  const signed = Buffer.from([header('id'), header('timestamp'), body].join('.'))
  const isRecent = Math.abs(Date.now() / 1000 - Number(header('timestamp'))) <= 300
  const isSigned = header('signature')
    .split(' ')
    .some((one) => one.startsWith('v1a,') && verify(null, signed, key, Buffer.from(one.slice(4), 'base64')))
  if (!isRecent || !isSigned) throw new Error('The signature is wrong')
  const event = JSON.parse(body)
  console.log(event.type, event.data)
  return new Response(null, { status: 204 })
}`
  return { JavaScript: { v1a, v2a }[signature] }
}
