// Package backup copies streams between a running broker or cluster and an object store.
//
// A repository contains content-addressed chunks of records and one manifest per backup. A
// manifest is written last and deleted first, so a listed backup has all of its chunks. Backups
// share chunks but not manifests: any backup can be deleted without affecting another.
// Restored progress is never newer than the restored data or the requested time.
// See docs/internals/formats/backup.md.
package backup
