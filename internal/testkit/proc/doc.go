// Package proc runs programs for tests that exercise built binaries. Every process has a deadline and is killed
// when its test ends. FELIX_* variables are not inherited, so a developer's settings cannot redirect a test to
// another broker.
package proc
