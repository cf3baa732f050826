// `pg` asks this if the address has no password. A Worker has no ~/.pgpass to find one in.
module.exports = (_connection, done) => done(undefined)
