// The app that deploy/kubernetes runs. Every pod declares all of it.
import { setTimeout } from 'node:timers/promises'
import { defineApp } from 'millrace/app'
import { z } from 'zod'

export const app = defineApp()

export const users = app.stream('users', {
  events: { 'user.created': z.object({ email: z.email() }) },
})

export const welcome = app.job(
  'welcome',
  { on: users.on('user.created') },
  ({ data }) => `Welcome, ${data.email}`,
)

export const digest = app.job('digest', { cron: '0 6 * * *' }, () => 'Good morning')

export const transcode = app.job(
  'transcode',
  { input: z.object({ lengthMs: z.number() }), localConcurrency: 2 },
  // stands for work that takes as long as the video
  ({ data, signal }) => setTimeout(data.lengthMs, 'done', { signal }),
)
