/** What `EndpointHealth` says, in English. The portal has translations. */
export const healthWords = {
  title: 'Health',
  behind: (time: string): string => `${time} behind`,
  oldestWaiting: (time: string): string => `The oldest waiting event was published ${time} ago.`,
  failingSince: (date: string): string => `Every attempt has failed since ${date}.`,
  turnedOffFrom: (date: string): string => `If this goes on, the endpoint can be turned off from ${date}.`,
  summary: (failed: number, all: number, time: string): string =>
    all === 1
      ? `The last attempt ${failed === 0 ? 'succeeded' : 'failed'}; it took ${time}.`
      : `${failed === 0 ? 'None' : failed} of the last ${all} attempts failed; they typically take ${time}.`,
  legend: (longest: string): string => `Successes point up, failures down. The longest bar is ${longest}.`,
  chart: (streak: number, hasFailed: boolean): string =>
    `Chart of the last attempts and their durations. ${hasFailed ? 'Failures' : 'Successes'} in a row at its end: ${streak}.`,
}

export type HealthWords = typeof healthWords
