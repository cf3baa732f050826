import { compileSchema } from '../../../../src/base/json/validation/compile-schema.ts'
import type { Schema } from './schemas.ts'

/** Answers with the mistake that each schema finds in each value. */
export default {
  async fetch(request: Request): Promise<Response> {
    const { schemas, values } = (await request.json()) as { schemas: Schema[]; values: unknown[] }
    return Response.json(schemas.map(compileSchema).map((validate) => values.map((value) => validate(value))))
  },
}
