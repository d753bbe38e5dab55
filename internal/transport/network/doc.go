// Package network lets a simulation replace the operating system's sockets.
package network
