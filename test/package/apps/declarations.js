// What the user adds to the file that `init` has created. Each job reports to a stream, which the test reads.
const done = app.stream('done')

export const charge = app.job('charge', {}, async ({ data, attempt }) => {
  if (attempt === 1) throw new Error('the bank is busy')
  await done.publish({ type: 'charged', data: { order: data, attempt } })
})

app.job('receipt', { on: events.on('order.placed') }, ({ data, tenant }) =>
  done.publish({ type: 'receipt', data: { order: data, tenant } }),
)

app.job('report', { cron: '*/2 * * * * *' }, () => done.publish({ type: 'report', data: 'first edition' }))
