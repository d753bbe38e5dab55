# Sourced by the scripts in hack/. The Makefile exports the same two Go settings.
#
# Go compiles every dependency again for each combination of cgo, -race and -trimpath, which takes minutes for the
# Kubernetes libraries. Everything is therefore built like the released binaries, and race tests add only cgo and -race.
# With -trimpath, a clone in another directory reuses the build cache.
export CGO_ENABLED=0
GOFLAGS=$(go env GOFLAGS)
[[ $GOFLAGS == *-trimpath* ]] || GOFLAGS+=" -trimpath"
export GOFLAGS

# Tools and test dependencies are stored outside the checkout, so that clones share them.
# shellcheck disable=SC2034 # used by the scripts that source this file
cache=${XDG_CACHE_HOME:-$HOME/.cache}/felix
