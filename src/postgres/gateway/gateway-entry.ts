// The entry point of `millrace/gateway`.
export { createNeonGateway, type NeonGateway, type NeonGatewayOptions } from './neon-gateway.ts'
