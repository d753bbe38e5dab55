package brokertest

import (
	"path"
	"strings"

	"felix.dev/felix/broker"
	"felix.dev/felix/internal/testkit/simcluster"
)

// SmallReserve is the disk reserve that SmallFiles sets.
const SmallReserve = 2 << 20

// SmallFiles makes the disk reserve and the segments small enough for a few MiB of records to matter.
func SmallFiles(cfg *broker.Config) {
	cfg.DiskReserveBytes, cfg.Streams.SegmentBytes = SmallReserve, 512<<10
}

// InStream returns a predicate that matches the files of a stream.
func InStream(stream string) func(name string) bool {
	return func(name string) bool { return strings.Contains(name, "/"+stream+"/") }
}

// Glob returns the paths that match the joined pattern, which is relative to the node's data directory.
func Glob(n *simcluster.Node, pattern ...string) []string {
	matches := []string{simcluster.DataDir}
	for element := range strings.SplitSeq(strings.TrimPrefix(path.Join(pattern...), "/"), "/") {
		parents := matches
		matches = nil
		for _, parent := range parents {
			entries, _ := n.Disk().ReadDir(parent) // a file, or a directory that was just removed, has no entries
			for _, e := range entries {
				if ok, _ := path.Match(element, e.Name()); ok {
					matches = append(matches, path.Join(parent, e.Name()))
				}
			}
		}
	}
	return matches
}
