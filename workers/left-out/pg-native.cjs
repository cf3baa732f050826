// `pg` only loads this for `pg.native`.
throw new Error('a Worker cannot load the native bindings of pg')
