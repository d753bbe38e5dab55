package release

// Release is a released commit.
type Release struct {
	Commit string
	// RecordsOnly is set for a release without record metadata, consumer groups, caches, commits, trims, backups and
	// forced recovery.
	RecordsOnly bool
	Format      int // the highest format version that the release supports
}

// All lists the releases, oldest first.
var All = []Release{
	{Commit: "bd82a1befeeb3ebe48a82e3b60664651ccfe1c48", RecordsOnly: true, Format: 4},
	{Commit: "eedd08985e80e7a1a9fd1a513da65ca7a9c5312a", Format: 6},
	{Commit: "6f55db56ebf412ab69c57103dbdf20f9cee6d347", Format: 7},
	{Commit: "02bde36111d84659bd7fa4fd132f2e3dd3238f34", Format: 8},
	{Commit: "7d5a2433da43c558dcd02c756ea287f4329d38d2", Format: 9},
}
