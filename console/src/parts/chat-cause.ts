/** For Slack and Discord, whose answers aren't about a route, a signature or a server of the customer's. */
export const chatCause = {
  title: 'Messages aren’t reaching the channel',
  advice: 'The error below says why. If the channel or its webhook is gone, enter a new URL in the settings.',
}
