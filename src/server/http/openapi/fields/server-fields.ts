import { longPage } from '../../../../base/api/page-sizes.ts'
import type { RouteHelps } from './help.ts'
import { confirmAll, expiry, limit, ofTenant, span, wait } from './shared-fields.ts'

/** Of keys, sessions and the installation as a whole. */
export function serverFields(): RouteHelps {
  return {
    'POST /v1/keys': {
      name: 'what the API key is for',
      scopes: '[What it may do](http.md#keys)',
      streams: "the streams that a tenant's key may use. With `tenant`, pass either this or `streamPrefix`",
      streamPrefix: 'allow only streams whose names begin with this',
      tenant: "allow only this tenant's data. Leave it out for a key of your own",
    },
    'PATCH /v1/keys/:id': {
      streams: "replaces the streams or the prefix of a tenant's key",
      scopes: 'replaces [what it may do](http.md#keys)',
    },
    'GET /v1/keys': { ...limit(longPage), ...ofTenant },
    'POST /v1/tokens': {
      stream: 'the stream whose events the token reads',
      tenant: "allow only this tenant's events",
      allTenants:
        'allow the events of all tenants. Needed without `tenant`, once the stream has tenants (default: false)',
      ...expiry,
    },
    'POST /v1/session': { key: 'an API key. Pass either `key` or `code`', code: 'the code of a login link' },
    'DELETE /v1/streams/:stream/agents': confirmAll,
    'GET /v1/activity': span(),
    'GET /v1/search': { '?q': 'the name, id or ordering key to find' },
    'GET /v1/receiver': { '?after': 'the `last` of the previous response (default: 0)', ...wait() },
  }
}
