#!/bin/sh
# Runs a command with the settings in ./production.env: deploy/production.sh npm run db:migrate
# If the command ran with a setting missing, it could use the one for development instead.
set -eu

refuse() {
  echo "Nothing was run: $1" >&2
  exit 1
}

[ -r production.env ] || refuse "there is no production.env in $PWD."

unfilled=$(LC_ALL=C sed -n 's/^\([A-Z][A-Z0-9_]*\)=.*….*/\1/p' production.env | head -n 1)
[ -z "$unfilled" ] || refuse "fill in $unfilled in production.env: it still has the sample's \"…\"."

# The shell, Wrangler, systemd and Compose only agree on these lines. Others may have secrets, so they aren't printed.
plain="(#.*|[A-Z][A-Z0-9_]*=([A-Za-z0-9_.,:/@%+=?-]*|'[^']*'))?"
line=$(LC_ALL=C grep -anvxE "$plain" production.env | head -n 1 | cut -d: -f1)
[ -z "$line" ] || refuse "write line $line of production.env as NAME=value, or as NAME='value' if it has special characters.
Leave out \`export\`, and anything after the value: a comment, a space, or a Windows line ending."

for name in $(env | grep -aoE '^(DATABASE_URL|MILLRACE_)[A-Z0-9_]*'); do unset "$name"; done

# Commands take what the environment lacks from these files, which may be UTF-16. An empty value stops that, and counts as absent.
for file in .dev.vars .env.local .env; do
  [ -f "$file" ] && [ -r "$file" ] || continue
  for name in $(LC_ALL=C tr -d '\000' <"$file" | LC_ALL=C grep -aoE 'MILLRACE_[A-Z0-9_]+'); do export "$name="; done
done

longest=$(LC_ALL=C awk -F= '/^[A-Z]/ && length($0) > most { most = length($0); name = $1 } END { print name }' production.env)

set -a
. ./production.env
set +a

# With a variable that is too long, no program can start, so the check below would find every setting missing.
env >/dev/null 2>&1 || refuse "$longest in production.env is too long: Linux allows 128 KiB for a variable.
If it holds RDS's global bundle of certificates, use your region's bundle instead.
Or remove that line, and name the bundle's file in both database addresses, with sslrootcert=PATH."

for name in DATABASE_URL DATABASE_URL_UNPOOLED MILLRACE_ROOT_KEY MILLRACE_ENCRYPTION_KEY MILLRACE_ENVIRONMENT; do
  [ -n "$(printenv "$name")" ] || refuse "production.env doesn't set $name."
done

# A Worker with the proxy's setting, or without this flag, sends no webhook. `migrate --deploy` then asks for a forwarder.
case " $* " in *wrangler*" deploy "*)
  if [ -f wrangler.toml ] && { [ -n "${MILLRACE_EGRESS_PROXY:-}" ] || ! grep -q '^[^#]*global_fetch_strictly_public' wrangler.toml; }; then
    npm run -s db:migrate -- --deploy --dry-run >/dev/null || refuse "the Worker isn't ready for a deploy."
  fi
esac

exec "$@"
