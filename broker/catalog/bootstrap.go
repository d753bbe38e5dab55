package catalog

import (
	"encoding/json"
	"fmt"
)

// importPageBytes is the approximate size of one ImportStreams command. A larger catalog is split into several.
const importPageBytes = 256 << 10

// Founding returns the commands, in order, that bootstrap a cluster from a standalone broker's catalog. After an
// interruption, the whole sequence can be proposed again.
func Founding(found FoundCluster, standalone *State) ([]Command, error) {
	return bootstrapCommands(found, standalone, importPageBytes)
}

func bootstrapCommands(found FoundCluster, standalone *State, limit int) ([]Command, error) {
	found.Importing = true
	all := []Command{found}
	page, size := ImportStreams{Floor: standalone.floor}, 0
	add := func(v any) error {
		data, err := json.Marshal(v)
		if err != nil {
			return fmt.Errorf("catalog: bootstrap cluster: %w", err)
		}
		if size += len(data); size > limit {
			all = append(all, page)
			page, size = ImportStreams{}, len(data)
		}
		return nil
	}
	for _, e := range standalone.List() {
		if err := add(e); err != nil {
			return nil, err
		}
		page.Entries = append(page.Entries, e)
	}
	for _, g := range standalone.tombstones.list() {
		if err := add(g); err != nil {
			return nil, err
		}
		page.Graves = append(page.Graves, g)
	}
	for _, cmd := range MergesOf(standalone.revocations.changes(revocationIndex{})) {
		all = append(all, cmd)
	}
	for _, changes := range standalone.revocations.signOutChanges(revocationIndex{}) {
		for _, cmd := range (MergeSignOuts{Tenant: changes.Tenant, Entries: changes.Entries}).Split() {
			all = append(all, cmd)
		}
	}
	return append(all, page, FinishImport{}), nil
}
