// Package show formats the output of `kubectl felix` and redacts secrets from support bundles. Its functions depend
// only on their arguments and do not access the clock, network or terminal. The golden files in ../testdata
// verify the output.
package show
