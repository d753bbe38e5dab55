package plan

import "felix.dev/felix/internal/testkit"

func init() { testkit.SeedRapid() }
