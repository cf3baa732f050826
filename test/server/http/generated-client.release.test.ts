import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Webhook } from 'standardwebhooks'
import { expect, it, onTestFinished } from 'vitest'
import { recipeOf } from '../../project/docs/support/run-recipe.ts'
import { canRun, isInstalled } from '../../support/installed.ts'
import { startReceiver } from '../../support/receiver.ts'
import { hasRedocly, serveForRedocly } from './support/redocly.ts'

const program = `package main

import (
	"context"
	"encoding/json"
	"os"
	"shop/client"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	ctx := context.Background()
	// the server's address comes from the document
	api := client.New(client.Config{Auth: client.Auth{Bearer: func() string { return os.Getenv("MILLRACE_KEY") }}})
	month, wait := int64(2592000000), int64(20)
	webhook := must(api.PostWebhooks(ctx, client.WebhookInput{Stream: "orders", Url: os.Args[1], DisableAfterMs: &month}, nil))
	published := must(api.PostStreamsByStreamEvents(ctx, "orders", client.NewEvent{Type_: "order.placed", Data: map[string]int{"total": 42}}))
	page := must(api.GetStreamsByStreamConsumersByConsumerEvents(ctx, "orders", "billing", &client.GetStreamsByStreamConsumersByConsumerEventsParams{Wait: &wait}))
	json.NewEncoder(os.Stdout).Encode([]any{webhook, published, page.Events})
}
`

it.runIf(hasRedocly && isInstalled('Go', canRun('go', 'version')))(
  'a Go client, generated as the manual says, registers a webhook, publishes and reads',
  async () => {
    const { cwd, run } = await serveForRedocly()
    const receiver = await startReceiver()
    onTestFinished(() => receiver.close())
    await run(`${recipeOf('reference/http.md', 'generate-client')}\ngo mod init shop`)
    writeFileSync(join(cwd, 'main.go'), program)
    const [webhook, { offset }, events] = JSON.parse(await run(`GOPROXY=off go run . ${receiver.url}`))
    const event = { type: 'order.placed', data: { total: 42 } }
    expect([webhook.disableAfterMs, events]).toMatchObject([2_592_000_000, [{ ...event, offset }]])
    await expect.poll(() => receiver.requests.length).toBeGreaterThan(0)
    const [{ body, headers }] = receiver.requests
    expect(new Webhook(webhook.secret).verify(body, headers)).toMatchObject(event)
  },
  180_000,
)
