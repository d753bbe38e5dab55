#!/usr/bin/env bash
# Serves pages with per-user notifications and presence. See README.md.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
felix=$here/../../bin/felix
web_port=${WEB_PORT:-8000}
api_port=${API_PORT:-8080}

work=$(mktemp -d)
trap 'jobs -p | xargs kill 2>/dev/null || true; wait; rm -rf "$work"' EXIT
trap 'exit 0' INT TERM
cd "$work"

# Copy the application, and link the client as `npm install` would.
cp -R "$here/server.mjs" "$here/site" .
mkdir -p node_modules/@felix
ln -s "$here/../../client/js" node_modules/@felix/client

# Start a broker that accepts requests from the page's origin.
"$felix" serve --dev --defaults 0.6 --listen 127.0.0.1:0 --admin 127.0.0.1:0 --log-level error \
	--http "127.0.0.1:$api_port" --http-origin "http://127.0.0.1:$web_port" >/dev/null &
until [ -e data/dev/context.yaml ]; do
	kill -0 $! 2>/dev/null # the broker has printed why it exited
	sleep 0.1
done
"$felix" stream create notifications --context data/dev/context.yaml --durability Durable
"$felix" cache create presence --context data/dev/context.yaml

node ./server.mjs "$web_port" "http://127.0.0.1:$api_port" data/dev/key.pem &
wait $!
