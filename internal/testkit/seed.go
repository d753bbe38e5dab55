package testkit

import (
	"cmp"
	"flag"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// Seed returns the seed of a randomized test and logs it. The seed is 1 unless FELIX_SEED specifies another.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed, err := strconv.ParseUint(seedSetting(), 10, 64)
	if err != nil || seed == 0 { // 0 is rejected because rapid and faultnet replace it with a random seed
		t.Fatalf("FELIX_SEED=%q is not a positive integer", seedSetting())
	}
	t.Logf("FELIX_SEED=%d", seed)
	return seed
}

// Rand returns a generator seeded with Seed.
func Rand(t testing.TB) *rand.Rand {
	t.Helper()
	return rand.New(rand.NewPCG(Seed(t), 0)) //nolint:gosec // repeatable by design
}

// SeedRapid seeds a package's rapid property tests with the value that Seed returns. Call it from an init function. The
// -rapid.seed flag overrides it.
func SeedRapid() {
	if err := flag.Set("rapid.seed", seedSetting()); err != nil {
		panic("FELIX_SEED: " + err.Error())
	}
}

func seedSetting() string { return cmp.Or(os.Getenv("FELIX_SEED"), "1") }
