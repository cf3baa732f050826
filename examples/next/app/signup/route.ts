import { welcome } from '@/lib/millrace'

export async function POST(request: Request): Promise<Response> {
  return Response.json(await welcome.send(await request.json()))
}
