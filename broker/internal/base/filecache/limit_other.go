//go:build !unix

package filecache

func processLimit() int { return assumedLimit }
