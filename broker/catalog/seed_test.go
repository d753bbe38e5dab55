package catalog

import "felix.dev/felix/internal/testkit"

func init() {
	testkit.SeedRapid()
	testkit.RapidCases(40)
}
