-- Named sets of planner settings. A function lists its sets below its LANGUAGE line, as in `PLANNER (cached_plan, index_scans)`,
-- and `npm run db:generate` writes their SET clauses into the migration. A set can use those above it.
-- A function's settings also apply to the functions that it calls, unless those have their own value.

-- Compiling takes far longer than our statements run. Up to Postgres 17, a disabled kind of plan makes a statement look so
-- expensive that it would be compiled for each call.
no_jit: SET jit = off;

-- Plans each statement once for a session. Otherwise, Postgres would make a new plan for each call, depending on the lengths
-- of the arrays, which can take longer than everything else. That plan has to stay good while the tables grow, whatever
-- the statistics say. The sets below see to that.
cached_plan: PLANNER (no_jit) SET plan_cache_mode = force_generic_plan;

-- Finds rows by an index. A plan from when a table was empty would read all of it later.
index_scans: SET enable_seqscan = off SET enable_bitmapscan = off;

-- Takes the order from an index, so ORDER BY chooses the index and LIMIT ends the scan. If the statistics underestimate the
-- rows, as they do for a new stream or queue, Postgres would read and sort all of them for each page.
index_order: SET enable_sort = off;

-- Joins by looking up each row. The other kinds of join may read a whole table to match a few rows.
-- Add `SET enable_nestloop = on` if a caller may have hash_joins.
nested_loops: SET enable_hashjoin = off SET enable_mergejoin = off;

-- Matches rows that were found by `id = ANY` with the arguments by a hash. In a nested loop, Postgres would read the whole
-- table if the statistics say that it is empty. Add `SET enable_hashjoin = on` if a caller may have nested_loops.
hash_joins: SET enable_nestloop = off SET enable_mergejoin = off;

-- The usual choice: it only walks along indexes, whatever its caller has set. An incremental sort would let an index with
-- only the first columns of the order win.
index_walk: PLANNER (cached_plan, index_scans, index_order, nested_loops)
SET enable_nestloop = on SET enable_incremental_sort = off;

-- On a large table, such as with many delayed messages, Postgres would start parallel workers. That takes far longer than
-- the query.
no_parallel: SET max_parallel_workers_per_gather = 0;

-- Gives up on a lock that an open transaction holds, so that the caller can go on without the item that needs it (D6).
short_waits: SET lock_timeout = 100;
