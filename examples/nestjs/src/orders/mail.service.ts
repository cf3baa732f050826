import { Injectable } from '@nestjs/common'

@Injectable()
export class MailService {
  async send(to: string, text: string): Promise<void> {
    const body = JSON.stringify({ to, text })
    const response = await fetch(process.env.MAIL_URL!, { method: 'POST', body })
    if (!response.ok)
      throw new Error(`The mail service answered ${response.status}`)
  }
}
