import { expect, it, onTestFinished, vi } from 'vitest'
import { systemClock } from '../../../src/base/ports/system-ports.ts'

it('runs an overdue timer without a negative delay, of which newer versions of Node warn', async () => {
  const timers = vi.spyOn(globalThis, 'setTimeout')
  onTestFinished(() => timers.mockRestore())
  const ran = new Promise<void>((resolve) => systemClock.setTimeout(resolve, -3))
  expect(timers).toHaveBeenLastCalledWith(expect.any(Function), 0)
  await ran
})
