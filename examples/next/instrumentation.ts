export async function register(): Promise<void> {
  if (process.env.NEXT_RUNTIME === 'nodejs') {
    const { registerApp } = await import('millrace/next')
    await registerApp(() => import('@/lib/millrace'))
  }
}
