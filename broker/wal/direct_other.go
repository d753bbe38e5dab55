//go:build !linux

package wal

const openDirect = 0

func supportsDirect(string) bool { return false }
