package pki

import (
	"crypto/x509"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

var start = time.Date(2026, 11, 30, 21, 0, 0, 0, time.UTC)

func input() Input {
	return Input{
		Now: start, Duration: 90 * 24 * time.Hour, RenewBefore: 30 * 24 * time.Hour, Brokers: []admin.ClusterBroker{},
		Wanted: Leaves("shop", "felix-brokers", []string{"felix", "felix-admin"}, []string{"felix.example.com", "10.1.2.3"}, true),
	}
}

// step runs one step and checks that a second step changes nothing.
func step(t *testing.T, in *Input) Output {
	t.Helper()
	out, err := Step(*in)
	if err != nil {
		t.Fatal(err)
	}
	in.CA, in.Leaves = out.CA, out.Leaves
	again, err := Step(*in)
	if err != nil {
		t.Fatal(err)
	}
	again.Events = out.Events // only the first step has events
	again.Certificates, out.Certificates = nil, slices.Clone(out.Certificates)
	compared := out
	compared.Certificates = nil
	if diff := cmp.Diff(compared, again); diff != "" {
		t.Fatalf("a second step right after the first changed something (-first +second):\n%s", diff)
	}
	return out
}

// verify checks that a leaf verifies against the given CAs.
func verify(t *testing.T, leaf Data, bundle []byte, usage x509.ExtKeyUsage, name string, now time.Time) {
	t.Helper()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(bundle)
	cert, _, err := parsePair(leaf[KeyCert], leaf[KeyKey])
	if err != nil {
		t.Fatal(err)
	}
	if _, err := cert.Verify(x509.VerifyOptions{Roots: roots, DNSName: name, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{usage}}); err != nil {
		t.Fatal(err)
	}
}

// serials returns the serial numbers of a step's certificates, by name.
func serials(out Output) map[string]string {
	m := make(map[string]string)
	for _, c := range out.Certificates {
		m[c.Name] = c.Serial
	}
	return m
}

func TestFirstStep(t *testing.T) {
	in := input()
	out := step(t, &in)
	for name, want := range map[string]struct {
		usage x509.ExtKeyUsage
		dns   []string
	}{
		NameServer: {x509.ExtKeyUsageServerAuth, []string{
			"felix-0.felix-brokers.shop.svc", "felix-12.felix-brokers.shop.svc.cluster.local", "felix.shop.svc",
			"felix-admin.shop.svc.cluster.local", "felix.example.com", "10.1.2.3",
		}},
		NamePeer:     {x509.ExtKeyUsageClientAuth, []string{"felix-peer"}},
		NameOperator: {x509.ExtKeyUsageClientAuth, []string{""}},
	} {
		for _, dns := range want.dns {
			verify(t, out.Leaves[name], out.Bundle, want.usage, dns, start)
		}
	}
	cert, _, _ := parsePair(out.Leaves[NameOperator][KeyCert], out.Leaves[NameOperator][KeyKey])
	if len(cert.URIs) != 1 || cert.URIs[0].String() != "felix://operator" || len(cert.DNSNames) > 0 {
		t.Errorf("the operator's certificate names %v, %v", cert.URIs, cert.DNSNames)
	}
	var reasons []string
	for _, e := range out.Events {
		reasons = append(reasons, e.Reason)
	}
	if diff := cmp.Diff([]string{EventCACreated, EventIssued, EventIssued, EventIssued}, reasons); diff != "" {
		t.Error(diff)
	}
	if out.Phase != PhaseStable || out.Waits != "" {
		t.Errorf("phase %s, waits %q", out.Phase, out.Waits)
	}
	if want := start.Add(60 * 24 * time.Hour); !out.Next.Equal(want) {
		t.Errorf("look again at %s, want %s: when the leaves are to be replaced", out.Next, want)
	}
}

func TestLeafIsReplaced(t *testing.T) {
	tests := map[string]struct {
		change func(*Input)
		want   map[string]bool // leaves that are replaced
		why    string
	}{
		"nothing happens":     {func(*Input) {}, nil, ""},
		"expires soon":        {func(in *Input) { in.Now = start.Add(61 * 24 * time.Hour) }, map[string]bool{NameServer: true, NamePeer: true, NameOperator: true}, "expires soon"},
		"has expired":         {func(in *Input) { in.Now = start.Add(91 * 24 * time.Hour) }, map[string]bool{NameServer: true, NamePeer: true, NameOperator: true}, "has expired"},
		"the clock went back": {func(in *Input) { in.Now = start.Add(-2 * time.Hour) }, map[string]bool{NameServer: true, NamePeer: true, NameOperator: true}, "not valid yet"},
		"its Secret is gone":  {func(in *Input) { delete(in.Leaves, NamePeer) }, map[string]bool{NamePeer: true}, "no certificate existed"},
		"its key is another's": {func(in *Input) {
			in.Leaves[NamePeer] = Data{KeyCert: in.Leaves[NamePeer][KeyCert], KeyKey: in.Leaves[NameServer][KeyKey]}
		}, map[string]bool{NamePeer: true}, "does not match the certificate"},
		"it is garbage": {func(in *Input) {
			in.Leaves[NameServer] = Data{KeyCert: []byte("x"), KeyKey: []byte("y")}
		}, map[string]bool{NameServer: true}, "no PEM certificate"},
		"its names change": {func(in *Input) {
			in.Wanted = Leaves("shop", "felix-brokers", []string{"felix", "felix-admin"}, []string{"other.example.com"}, true)
		}, map[string]bool{NameServer: true}, "subject alternative names"},
		"the order of names changes": {func(in *Input) {
			in.Wanted = Leaves("shop", "felix-brokers", []string{"felix-admin", "felix"}, []string{"10.1.2.3", "felix.example.com"}, true)
		}, nil, ""},
		"somebody else makes the server's": {func(in *Input) {
			in.Wanted = Leaves("shop", "felix-brokers", nil, nil, false)
		}, nil, ""},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			in := input()
			before := step(t, &in)
			test.change(&in)
			after := step(t, &in)
			replaced := map[string]bool{}
			for _, c := range after.Certificates {
				if serials(before)[c.Name] != c.Serial {
					replaced[c.Name] = true
				}
			}
			if diff := cmp.Diff(len(test.want), len(replaced)); diff != "" {
				t.Errorf("replaced %v, want %v", replaced, test.want)
			}
			for name := range test.want {
				if !replaced[name] {
					t.Errorf("%s was not replaced", name)
				}
			}
			for _, e := range after.Events {
				if !strings.Contains(e.Message, test.why) {
					t.Errorf("event %q does not say %q", e.Message, test.why)
				}
			}
		})
	}
}

// Other keys in a leaf's Secret are preserved.
func TestOtherSecretKeysArePreserved(t *testing.T) {
	in := input()
	in.Leaves = map[string]Data{NamePeer: {"note": []byte("mine")}}
	if out := step(t, &in); string(out.Leaves[NamePeer]["note"]) != "mine" {
		t.Error("a key of somebody else's is gone")
	}
}

// A leaf never outlives its CA, and the CA is rotated automatically before it expires.
func TestCARotatesBeforeExpiry(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	in := input()
	in.Duration, in.RenewBefore = 3*365*24*time.Hour, 365*24*time.Hour
	out := step(t, &in)
	for range 60 {
		in.Now = in.Now.Add(120 * 24 * time.Hour)
		out = step(t, &in)
		ca := out.Certificates[0]
		if !in.Now.Before(ca.NotAfter) {
			t.Fatalf("%s: the CA ended on %s", in.Now, ca.NotAfter)
		}
		for _, c := range out.Certificates[1:] {
			if c.NotAfter.Sub(in.Now) < 200*24*time.Hour {
				t.Fatalf("%s: leaf %s is cut short to %s", in.Now, c.Name, c.NotAfter)
			}
		}
	}
	if serials(out)[NameCA] == "" {
		t.Fatal("no CA")
	}
}
