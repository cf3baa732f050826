/** Said wherever figures stand on it. */
export const seedNote =
  'Events that exist before a part starts were inserted with generate_series, not with `append`.'
