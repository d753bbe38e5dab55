// Package install tests the installation methods of docs/start/install.md outside the checkout: release archives,
// "go install", and the Go client as a dependency of another module.
//
// The tests need the build tag install. Run them with "make test-install".
package install
