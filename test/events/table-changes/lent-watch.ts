/**
 * Statements that leave a watch whose trigger runs as the current role, on a table of a role without grants. `watch_table`
 * refuses to create one, so the table changes hands after it is watched.
 */
export function lentWatch(table: string, owner: string, watch: string): string {
  return `alter table ${table} owner to current_user; ${watch}; alter table ${table} owner to ${owner}; ${watch}`
}
