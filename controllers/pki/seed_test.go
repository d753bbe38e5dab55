package pki

import "felix.dev/felix/internal/testkit"

func init() {
	testkit.SeedRapid()
	testkit.RapidCases(25)
}
