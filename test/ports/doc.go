// Package ports gives tests in other modules the port reservation that Felix's own tests take from internal/testkit.
package ports
