import {
  defineContract,
  postgres18,
  postgresDriver,
} from '@prisma/orm-postgres/contract-builder'

export const contract = defineContract(
  { requiredCapabilities: [...postgres18, ...postgresDriver] },
  ({ field, model, gen, type }) => ({
    models: {
      Order: model('Order', {
        fields: {
          id: field.column(type.Uuid()).id().onCreate(gen.uuid(7)),
          email: field.column(type.String()),
          confirmed: field.column(type.Boolean()).default(false),
        },
      }),
    },
  }),
)
