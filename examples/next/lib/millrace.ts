import { defineApp } from 'millrace/app'
import { z } from 'zod'

export const app = defineApp()

const User = z.object({ email: z.email() })

export const welcome = app.job('welcome', { input: User }, ({ data }) => {
  return `Welcome, ${data.email}`
})
