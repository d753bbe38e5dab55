package placement

import "felix.dev/felix/internal/testkit"

func init() { testkit.SeedRapid() }
