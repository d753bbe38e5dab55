package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/rules/clusterid"
)

// maxNesting limits the search for data directories inside quarantined ones. Each copy of a whole data directory into
// QuarantineDir adds a level.
const maxNesting = 8

// Identity tells which broker instance wrote a data directory.
type Identity struct {
	Dir string
	// Instance is empty if it is unknown.
	Instance string
	// Cluster is empty if the address book is missing or corrupt.
	Cluster string
	// Fenced reports that the cluster was recovered without this directory.
	Fenced bool
	// Peers has the node ids in the address book.
	Peers []string
}

// Identify returns the identity of a data directory. It falls back to the instance file, because a corrupt address book
// is one reason to start a broker on another directory.
func Identify(fsys vfs.FS, dir string) Identity {
	var book struct {
		Cluster      string              `json:"cluster"`
		Instance     string              `json:"instance"`
		SupersededBy string              `json:"superseded_by"`
		Brokers      map[string]struct{} `json:"brokers"`
	}
	data, err := vfs.ReadFile(fsys, filepath.Join(dir, cluster.BookName))
	if err == nil && json.Unmarshal(data, &book) == nil && book.Instance != "" {
		return Identity{
			Dir: dir, Instance: book.Instance, Cluster: book.Cluster, Fenced: book.SupersededBy != "",
			Peers: slices.Sorted(maps.Keys(book.Brokers)),
		}
	}
	data, _ = vfs.ReadFile(fsys, filepath.Join(dir, InstanceFile)) // after an error, the instance is unknown
	return Identity{Dir: dir, Instance: strings.TrimSpace(string(data))}
}

// WrittenIn reports whether the directory can have been written under the given cluster id. A forced recovery changes
// that id, and its catalog may not know the latest owner of a shard.
func (id Identity) WrittenIn(clusterID string) bool {
	return id.Cluster == clusterID || id.Cluster == "" && !clusterid.Recovered(clusterID)
}

// Earlier returns the data directories in the quarantine of dir. They include directories that an administrator has
// copied there under any name, and the quarantines of those.
func Earlier(fsys vfs.FS, dir string) (found []Identity, _ error) {
	level := []string{dir}
	for range maxNesting {
		var next []string
		for _, parent := range level {
			entries, err := fsys.ReadDir(filepath.Join(parent, QuarantineDir))
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return nil, fmt.Errorf("broker: list quarantined data: %w", err)
			}
			for _, e := range entries {
				if e.Type().IsRegular() {
					continue
				}
				child := filepath.Join(parent, QuarantineDir, e.Name())
				next = append(next, child)
				found = append(found, Identify(fsys, child))
			}
		}
		level = next
	}
	return found, nil
}
