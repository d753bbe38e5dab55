#!/usr/bin/env bash
# Builds what is missing, and starts a broker, simulated vehicles, the backend and the page. See README.md.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
felix=${BROKER_BINARY:-$here/../../bin/felix}
web_port=${WEB_PORT:-8000}
api_port=${API_PORT:-8080}
admin_port=${ADMIN_PORT:-8081}
export BACKEND_PORT=${BACKEND_PORT:-8001}

if ! node -e 'process.exit(process.features.typescript ? 0 : 1)' 2>/dev/null; then
	echo "the fleet tracker needs Node.js 22.18 or later, which runs TypeScript" >&2
	exit 1
fi
[ -n "${BROKER_BINARY:-}" ] || make -s -C "$here/../.." bin/felix
if ! cmp -s "$here/package-lock.json" "$here/node_modules/.installed"; then
	(cd "$here" && npm ci --ignore-scripts --no-audit --no-fund && cp package-lock.json node_modules/.installed)
fi
backend=${BACKEND:-node}
case $backend in
node) ;;
python) venv=$("$here/../../hack/venv.sh" "$here/python/requirements.txt") ;;
*) echo "BACKEND must be node or python, not '$backend'" >&2 && exit 2 ;;
esac

work=$(mktemp -d)
trap 'jobs -p | xargs kill 2>/dev/null || true; wait; rm -rf "$work"' EXIT
trap 'exit 0' INT TERM
cd "$work"

# await PID COMMAND... waits until the command succeeds. It fails if the process has exited, which has printed why.
await() {
	until "${@:2}"; do
		kill -0 "$1" 2>/dev/null
		sleep 0.1
	done
}

# Start a broker that accepts requests from the page's origin.
"$felix" serve --dev --defaults 0.6 --listen 127.0.0.1:0 --admin "127.0.0.1:$admin_port" --log-level error \
	--http "127.0.0.1:$api_port" --http-origin "http://127.0.0.1:$web_port" >/dev/null &
await $! test -e data/dev/context.yaml
"$felix" stream create vehicles --context data/dev/context.yaml --durability Durable --compaction
echo "To use the CLI in another terminal: export FELIX_CONTEXT=$work/data/dev/context.yaml"

export SIGNING_KEY_FILE=$work/data/dev/key.pem
export FELIX_ADMIN_URL=http://127.0.0.1:$admin_port
export FELIX_HTTP_URL=http://127.0.0.1:$api_port
node "$here/server/simulator.ts" &
if [ "$backend" = python ]; then
	FELIX_CONTEXT="$work/data/dev/context.yaml" \
		FELIX_TENANT=dev FELIX_ADMIN="$FELIX_ADMIN_URL" PYTHONPATH="$here/../../client/python/src" \
		"$venv/bin/uvicorn" --app-dir "$here/python" backend:app --port "$BACKEND_PORT" --log-level warning \
		--timeout-graceful-shutdown 1 &
else
	node "$here/server/backend.ts" &
fi
await $! node -e 'fetch(process.argv[1]).catch(() => process.exit(1))' "http://127.0.0.1:$BACKEND_PORT/api/session"

echo "Open http://127.0.0.1:$web_port/. Press Ctrl-C to stop."
VITE_FELIX_URL=${PUBLIC_API_URL:-$FELIX_HTTP_URL} node "$here/node_modules/vite/bin/vite.js" "$here" \
	--host 127.0.0.1 --port "$web_port" --strictPort --logLevel warn &
wait $!
