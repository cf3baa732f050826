/**
 * A phase of a lane, and what it may still send. `earlier`: only first attempts of events before the last one that was
 * sent. The next lane would otherwise repeat what lies behind them.
 */
export type Phase = Readonly<{ name: string; sends: 'all' | 'earlier' | 'nothing' }>

export const working: Phase = { name: 'working', sends: 'all' }
export const stopping: Phase = { name: 'stopping', sends: 'earlier' }
export const releasing: Phase = { name: 'releasing', sends: 'nothing' }
export const ended: Phase = { name: 'ended', sends: 'nothing' }

/** The allowed moves. In any other phase, a move does nothing. After `halt`, not even earlier events are sent. */
export const moves = {
  finish: { from: [working], to: stopping },
  halt: { from: [working, stopping, releasing], to: stopping },
  disable: { from: [working, stopping, releasing], to: stopping },
  release: { from: [working, stopping], to: releasing },
  resume: { from: [releasing], to: working },
  keepLease: { from: [working, stopping, releasing], to: stopping },
  end: { from: [working, stopping, releasing], to: ended },
}
