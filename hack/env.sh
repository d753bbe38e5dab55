# Sourced by the Makefile and the scripts in hack/.
#
# Go compiles every dependency again for each combination of cgo, -race and -trimpath, which takes minutes for the
# Kubernetes libraries. Everything is therefore built like the released binaries, and race tests add only cgo and -race.
# With -trimpath, a clone in another directory reuses the build cache.
export CGO_ENABLED=0
GOFLAGS=$(go env GOFLAGS)
[[ $GOFLAGS == *-trimpath* ]] || GOFLAGS+=" -trimpath"
# Binaries are stripped, so the compiler omits debug information. That and a larger initial heap save a quarter of its
# CPU time. To use a debugger, run go directly.
if [[ $GOFLAGS != *-gcflags* ]] && go tool compile -d=gcstart=512 -V >/dev/null 2>&1; then
	# shellcheck disable=SC2089 # go parses the quotes
	GOFLAGS+=" '-gcflags=all=-dwarf=false -d=gcstart=512'"
fi
# shellcheck disable=SC2090
export GOFLAGS

# Tools and test dependencies are stored outside the checkout, so that clones share them.
# shellcheck disable=SC2034 # used by the scripts that source this file
cache=${XDG_CACHE_HOME:-$HOME/.cache}/felix
