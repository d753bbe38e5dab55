package pki

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/base/certs"
	"felix.dev/felix/internal/testkit"
)

// report returns the status of a broker that has loaded the given certificates.
func report(t fatal, node string, leaves map[string]Data) admin.ClusterBroker {
	trusts := func(d Data) []string {
		certificates, err := certs.Parse(d[KeyBundle])
		if err != nil {
			t.Fatal(err)
		}
		var of []string
		for _, c := range certificates {
			of = append(of, formatSerial(c))
		}
		return of
	}
	of := func(name string) string {
		certificates, err := certs.Parse(leaves[name][KeyCert])
		if err != nil {
			t.Fatal(err)
		}
		return formatSerial(certificates[0])
	}
	return admin.ClusterBroker{Node: node, Up: true, Facts: &admin.BrokerFacts{Certificates: []admin.Certificate{
		{Name: NameServer, Serial: of(NameServer), Trusts: []string{"a CA of the clients'"}},
		{Name: NamePeer, Serial: of(NamePeer), Trusts: trusts(leaves[NamePeer])},
		{Name: nameAdmin, Trusts: trusts(leaves[NamePeer])},
	}}}
}

type fatal interface{ Fatal(args ...any) }

// During a rotation, no broker or client sees an untrusted certificate, provided that clients reload within the grace
// period. Brokers may reload in any order. The rotation completes even if the operator crashes between writing the CA
// and the leaves.
func TestRotation(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	rapid.Check(t, rotation)
}

func rotation(t *rapid.T) {
	in := input()
	next := func() Output {
		out, err := Step(in)
		if err != nil {
			t.Fatal(err)
		}
		in.CA = out.CA // written first
		if rapid.IntRange(0, 4).Draw(t, "crash") > 0 {
			in.Leaves = out.Leaves
		}
		return out
	}
	next()
	in.Leaves = nil
	out, _ := Step(in)
	in.CA, in.Leaves = out.CA, out.Leaves

	// The files that the three brokers and a client have loaded.
	files := []map[string]Data{in.Leaves, in.Leaves, in.Leaves}
	client, clientSince := out.Bundle, in.Now
	offered := out.Bundle
	in.Rotate = "now"
	var phases []Phase
	met := make(map[string]bool)
	for i := range 200 {
		in.Now = in.Now.Add(time.Duration(rapid.IntRange(10, 120).Draw(t, "seconds")) * time.Second)
		if k := rapid.IntRange(0, 3).Draw(t, "who takes files over"); k < 3 {
			files[k] = in.Leaves
		}
		if in.Now.Sub(clientSince) > 100*time.Second {
			client = offered
		}
		in.Brokers = nil
		if rapid.Bool().Draw(t, "brokers answer") {
			for k := range files {
				in.Brokers = append(in.Brokers, report(t, fmt.Sprint(k), files[k]))
			}
		}
		out = next()
		if string(out.Bundle) != string(offered) {
			offered, clientSince = out.Bundle, in.Now
		}
		if len(phases) == 0 || phases[len(phases)-1] != out.Phase {
			phases = append(phases, out.Phase)
		}
		verifyAllPairs(t, met, files, client, in.Leaves, in.Now)
		if out.Phase == PhaseStable && i > 0 {
			break
		}
	}
	if !slices.Equal(phases, []Phase{PhaseTrustBoth, PhaseSignNew, PhaseStable}) {
		t.Fatalf("phases %v; it waits for: %s", phases, out.Waits)
	}
	in.Now = in.Now.Add(time.Hour)
	if out = next(); out.Phase != PhaseStable {
		t.Fatalf("it rotates again: %s", out.Waits)
	}
}

// verifyAllPairs verifies the certificates between every pair of peers, skipping combinations that were already
// checked.
func verifyAllPairs(t *rapid.T, met map[string]bool, files []map[string]Data, client []byte, operator map[string]Data, now time.Time) {
	accept := func(who string, leaf Data, bundle []byte) {
		pair := string(leaf[KeyCert]) + string(bundle)
		if met[pair] {
			return
		}
		met[pair] = true
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(bundle)
		certificates, err := certs.Parse(leaf[KeyCert])
		if err != nil {
			t.Fatal(err)
		}
		if _, err := certificates[0].Verify(x509.VerifyOptions{Roots: roots, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}); err != nil {
			t.Fatalf("%s: %v", who, err)
		}
	}
	for i, a := range files {
		accept(fmt.Sprintf("a client with broker %d", i), a[NameServer], client)
		accept(fmt.Sprintf("the operator with broker %d", i), a[NameServer], operator[NameOperator][KeyBundle])
		accept(fmt.Sprintf("broker %d with the operator", i), operator[NameOperator], a[NamePeer][KeyBundle])
		for k, b := range files {
			accept(fmt.Sprintf("broker %d with broker %d", i, k), b[NamePeer], a[NamePeer][KeyBundle])
		}
	}
}

func TestRotationWaits(t *testing.T) {
	in := input()
	first := step(t, &in)
	old := in.Leaves
	in.Rotate = "please"
	if out := step(t, &in); out.Phase != PhaseTrustBoth || !strings.Contains(out.Waits, "clients") {
		t.Fatalf("phase %s, waits %q", out.Phase, out.Waits)
	}
	in.Now = in.Now.Add(DefaultHold)
	tests := []struct {
		name    string
		brokers []admin.ClusterBroker
		waits   string
		after   time.Duration
	}{
		{"nobody answers", nil, "broker status is unavailable", time.Hour},
		{"one has the old files", []admin.ClusterBroker{report(t, "felix-0", in.Leaves), report(t, "felix-1", old)}, "pending: felix-1", 48 * time.Hour},
		{"one is silent", []admin.ClusterBroker{report(t, "felix-0", in.Leaves), {Node: "felix-1", Up: true}}, "do not report their certificates: felix-1", 0},
		{"one was silent for long", []admin.ClusterBroker{report(t, "felix-0", in.Leaves), {Node: "felix-1", Up: true}}, "", time.Hour},
		{"one is away", []admin.ClusterBroker{report(t, "felix-0", in.Leaves), {Node: "felix-1"}}, "", 0},
		{"hibernated", []admin.ClusterBroker{}, "", 0},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			in := in
			in.Brokers, in.Now = test.brokers, in.Now.Add(test.after)
			out, err := Step(in)
			if err != nil {
				t.Fatal(err)
			}
			if want := map[bool]Phase{true: PhaseSignNew, false: PhaseTrustBoth}[test.waits == ""]; out.Phase != want {
				t.Errorf("phase %s, want %s (waits %q)", out.Phase, want, out.Waits)
			}
			if test.waits != "" && !strings.Contains(out.Waits, test.waits) {
				t.Errorf("waits %q, want %q", out.Waits, test.waits)
			}
		})
	}
	if serials(first)[NameCA] == "" {
		t.Fatal("no CA")
	}
}

// If the CA Secret is deleted, peers that trust the old CA keep working.
func TestCALost(t *testing.T) {
	for name, data := range map[string]func(Data) Data{
		"gone":        func(Data) Data { return nil },
		"without key": func(d Data) Data { return Data{keyCACert: d[keyCACert]} },
		"garbage": func(Data) Data {
			return Data{keyCACert: []byte("x"), keyCAKey: []byte("x"), keyPhase: []byte("SignNew")}
		},
	} {
		t.Run(name, func(t *testing.T) {
			in := input()
			first := step(t, &in)
			old := in.Leaves
			in.CA = data(in.CA)
			out := step(t, &in)
			if out.Phase != PhaseTrustBoth || !out.Events[0].Warning {
				t.Fatalf("phase %s, events %v", out.Phase, out.Events)
			}
			for _, l := range []string{NameServer, NamePeer, NameOperator} {
				if serials(out)[l] != serials(first)[l] {
					t.Errorf("leaf %s was replaced before anybody trusts the new CA", l)
				}
				verify(t, out.Leaves[l], out.Bundle, x509.ExtKeyUsageAny, "", in.Now)
			}
			in.Now = in.Now.Add(DefaultHold)
			in.Brokers = []admin.ClusterBroker{report(t, "felix-0", in.Leaves)}
			if out = step(t, &in); out.Phase != PhaseSignNew {
				t.Fatalf("phase %s: %s", out.Phase, out.Waits)
			}
			verify(t, old[NamePeer], out.Bundle, x509.ExtKeyUsageAny, "", in.Now)
			in.Now = in.Now.Add(DefaultHold)
			in.Brokers = []admin.ClusterBroker{report(t, "felix-0", in.Leaves)}
			if out = step(t, &in); out.Phase != PhaseStable {
				t.Fatalf("phase %s: %s", out.Phase, out.Waits)
			}
		})
	}
}

// An expired CA is replaced immediately, because a gradual rotation could never complete.
func TestCAExpired(t *testing.T) {
	in := input()
	before := step(t, &in)
	in.Now = before.Certificates[0].NotAfter.Add(time.Hour)
	in.Brokers = nil
	out := step(t, &in)
	if out.Phase != PhaseSignNew || serials(out)[NameCA] == serials(before)[NameCA] {
		t.Fatalf("phase %s, CA %s", out.Phase, serials(out)[NameCA])
	}
	verify(t, out.Leaves[NameServer], out.Bundle, x509.ExtKeyUsageServerAuth, "felix.shop.svc", in.Now)
}

// A CA that was created while the clock was ahead is replaced in any rotation phase, without waiting for it to become
// valid. No peer trusts it, so no broker is reachable.
func TestNotYetValidCAIsReplaced(t *testing.T) {
	for name, ahead := range map[string]time.Duration{"the first CA": 0, "one that followed": 11 * 365 * 24 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			in := input()
			now := in.Now
			in.Now = now.Add(2 * caBackdate)
			step(t, &in)
			if ahead > 0 {
				in.Now = now
				step(t, &in)
				in.Now = now.Add(ahead) // again, after the previous CA has expired
				step(t, &in)
			}
			in.Now, in.Brokers = now, nil
			step(t, &in)
			out := step(t, &in)
			if out.Phase != PhaseSignNew {
				t.Errorf("phase %s", out.Phase)
			}
			verify(t, out.Leaves[NameServer], out.Bundle, x509.ExtKeyUsageServerAuth, "felix.shop.svc", now)
			in.Now = now.Add(time.Minute)
			if again := step(t, &in); serials(again)[NameCA] != serials(out)[NameCA] {
				t.Error("it does not settle")
			}
		})
	}
}

// An incomplete CA Secret is treated as lost.
func TestIncompleteCASecretIsTreatedAsLost(t *testing.T) {
	in := input()
	step(t, &in)
	in.Rotate = "now"
	step(t, &in)
	delete(in.CA, keyPhase)
	delete(in.CA, keyCAKey)
	out := step(t, &in)
	verify(t, out.Leaves[NameServer], out.Bundle, x509.ExtKeyUsageServerAuth, "felix.shop.svc", in.Now)
}
