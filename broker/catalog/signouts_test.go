package catalog

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/internal/rules/revocation"
	"felix.dev/felix/internal/testkit"
)

func signedOut(subject, id string, lifetime time.Duration) revocation.SignOut {
	return revocation.SignOut{Subject: subject, ID: id, RevokedAt: epoch, Expires: epoch.Add(lifetime)}
}

// sampleSignOuts has every field of the command.
func sampleSignOuts() MergeSignOuts {
	return MergeSignOuts{Tenant: "t", Entries: []revocation.SignOut{signedOut("cy", "3", time.Hour)}, ExpiredThrough: epoch.Add(time.Minute)}
}

func TestSignOutsAreStored(t *testing.T) {
	want := func(when string, st *State) {
		t.Helper()
		var got []string
		for _, e := range st.Revocations("t").SignOuts().After(0, 10) {
			got = append(got, e.Subject+"/"+e.ID)
		}
		if want := []string{"bo/2", "cy/3"}; !slices.Equal(got, want) {
			t.Errorf("sign-outs %s: got %q, want %q", when, got, want)
		}
	}
	cfg := testConfig(t)
	first := MergeSignOuts{Tenant: "t", Entries: []revocation.SignOut{signedOut("ann", "1", time.Minute), signedOut("bo", "2", time.Hour)}}
	if got := Requires(first); got != capability.SignOuts {
		t.Errorf("Requires(%+v): got %s, want %s", first, got, capability.SignOuts)
	}
	c := open(t, cfg)
	testkit.Must(t, c.Finalize(9))
	if err := c.MergeSignOuts(first); err == nil {
		t.Error("MergeSignOuts in format version 9: got no error")
	}
	testkit.Must(t, c.Finalize(10))
	testkit.Must(t, c.MergeSignOuts(first))
	before := c.State()
	testkit.Must(t, c.MergeSignOuts(sampleSignOuts()))
	want("after a restart", open(t, cfg).State())

	const golden = "testdata/catalog-v11-sign-outs.json"
	record, err := encodeRecord(1, before, c.State())
	testkit.Must(t, err)
	file, j, err := encodeWithJournal(before, func(int) int { return len(record) })
	testkit.Must(t, err)
	copy(file[j.next:], record)
	checkGolden(t, golden, file)
	want("in "+golden, open(t, Config{Path: golden}).State())

	commands, err := Founding(FoundCluster{Cluster: "c1", Founder: member(1)}, c.State())
	testkit.Must(t, err)
	founded := &cluster{t: t, state: New()}
	for _, cmd := range slices.Insert(commands, 1, Command(Finalize{Version: 10})) {
		founded.do(cmd)
	}
	want("after bootstrapping a cluster", founded.state)
	founded.do(RecoverCluster{Cluster: "c2", Survivor: member(1).NodeID})
	want("after a forced recovery", founded.state)
}

func TestFullSignOutListLeavesRoomForRevocations(t *testing.T) {
	st, _ := New().Apply(0, Finalize{Version: 10}, epoch)
	apply := func(what string, cmd Command, want error) {
		t.Helper()
		var r Result
		if st, r = st.Apply(0, cmd, epoch); !errors.Is(r.Err, want) {
			t.Fatalf("%s: got %v, want %v", what, r.Err, want)
		}
	}
	signOuts := func(count int, entry func(int) revocation.SignOut) MergeSignOuts {
		cmd := MergeSignOuts{Tenant: "t"}
		for i := range count {
			cmd.Entries = append(cmd.Entries, entry(i))
		}
		return cmd
	}
	const ofAnn = 10
	apply("a subject's sign-outs", signOuts(ofAnn, func(i int) revocation.SignOut { return signedOut("ann", fmt.Sprint(i), time.Minute) }), nil)

	large := func(i int) revocation.SignOut { return signedOut(fmt.Sprintf("%0512d", i), "1", time.Hour) }
	fit := (revocation.MaxSignOutBytes - st.Revocations("t").SignOuts().Bytes()) / new(revocation.SignOuts).Merge(large(0)).Bytes()
	apply("other subjects' sign-outs", signOuts(fit, large), nil)
	excess := MergeSignOuts{Tenant: "t", Entries: []revocation.SignOut{large(fit)}}
	apply("a sign-out in a full list", excess, ErrLimit)
	apply("revoking a subject", MergeRevocations{Entries: []revocation.Entry{revoked("t", "thief")}}, nil)
	apply("another tenant's sign-out", MergeSignOuts{Tenant: "u", Entries: excess.Entries}, nil)
	if got, want := st.Revocations("t").SignOuts().Len(), ofAnn+fit; got != want {
		t.Errorf("sign-outs in the full list: got %d, want %d", got, want)
	}
	apply("expiry", MergeSignOuts{Tenant: "t", ExpiredThrough: epoch.Add(time.Minute)}, nil)
	apply("a sign-out after the expiry", excess, nil)
}

// fillSignOuts adds sign-outs to a tenant until the catalog refuses one.
func fillSignOuts(t *testing.T, st *State, tenant, subjectPrefix string) *State {
	t.Helper()
	for n, batch := 0, 4096; batch > 0; {
		cmd := MergeSignOuts{Tenant: tenant}
		for i := range batch {
			cmd.Entries = append(cmd.Entries, signedOut(fmt.Sprint(subjectPrefix, n+i), "wDbzkpdyjoXEmivJu84FRQ", time.Hour))
		}
		var r Result
		if st, r = st.Apply(0, cmd, epoch); errors.Is(r.Err, ErrLimit) {
			batch /= 4
			continue
		}
		testkit.Must(t, r.Err)
		n += batch
	}
	return st
}

func TestFullTenantsLeaveCapacityForOthers(t *testing.T) {
	st, _ := New().Apply(0, Finalize{Version: 10}, epoch)
	for _, tenant := range []string{"a", "b", "c", "d", "e", "last"} {
		st = fillSignOuts(t, st, tenant, strings.Repeat("<", 500))
	}
	if got := st.Revocations("last").SignOuts().Len(); got == 0 {
		t.Error("sign-outs of a tenant after others have filled their lists: got none, want some")
	}
	file, err := encode(st)
	testkit.Must(t, err)
	if got, want := len(file), 20<<20; got > want {
		t.Errorf("size of a catalog with full lists of escaped subjects: got %d bytes, want at most %d", got, want)
	}
}

func TestLargestSignOutsFitInACommand(t *testing.T) {
	e := signedOut(strings.Repeat("<", revocation.MaxSubjectBytes), strings.Repeat("<", revocation.MaxIDBytes), time.Hour)
	all := MergeSignOuts{Tenant: strings.Repeat("t", maxNamePartLen), Entries: slices.Repeat([]revocation.SignOut{e}, signOutsPerCommand+1)}
	for _, cmd := range all.Split() {
		if _, err := EncodeCommand(cmd, epoch); err != nil {
			t.Error(err)
		}
	}
}
