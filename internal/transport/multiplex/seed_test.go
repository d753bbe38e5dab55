package multiplex

import "felix.dev/felix/internal/testkit"

func init() { testkit.SeedRapid() }
