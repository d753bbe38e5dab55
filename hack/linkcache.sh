#!/usr/bin/env bash
# A wrapper for `go test -toolexec` that reuses test binaries. Go caches compiled packages but links every test binary on
# each run. Without this cache, linking uses a fifth of the CPU time of `make test`. The tests themselves always run.
#
#   hack/linkcache.sh DIRECTORY TOOL ARGUMENT...
#
# The key is the build ID, which Go derives from the linker, its flags and the contents of every package in the binary.
# DIRECTORY stores only the newest binary of each package. Delete it to force a link; `go test -a` does not.
set -euo pipefail
directory=$1
shift
[[ $1 == */link ]] || exec "$@"

id='' output='' previous=''
for argument; do
	# Go's build ID comes first. A later one is from -ldflags and does not identify the contents.
	[[ $id || $argument != -buildid=* ]] || id=${argument#-buildid=}
	[ "$previous" != -o ] || output=$argument
	previous=$argument
done
[[ $id && $output && ${TOOLEXEC_IMPORTPATH:-} ]] || exec "$@"

directory+=/${TOOLEXEC_IMPORTPATH//\//+}
entry=$directory/${id//\//+}
if cp "$entry" "$output" 2>/dev/null; then exit; fi
"$@"

# The rename keeps a concurrent run from copying half a binary. A full or read-only cache does not fail the build.
{ rm -rf "$directory" && mkdir -p "$directory" && cp "$output" "$entry.$$" && mv "$entry.$$" "$entry"; } 2>/dev/null || rm -f "$entry.$$" 2>/dev/null || true
