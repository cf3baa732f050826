// without `agentUpgrade`, Next.js may ask the internet about upgrades
export default { experimental: { agentUpgrade: false, cpus: 1 } }
