package felix

import (
	"strings"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/rules/problem"
)

func TestStatusEndsWithProblems(t *testing.T) {
	st := healthyCluster()
	st.Problems, st.ProblemsOmitted = []admin.Problem{
		{Reason: problem.CertificateExpired, Severity: problem.Critical, Object: "certificate/b/peer", Cause: "expired\x1b[2J\n", Remedy: "renew\r"},
		{Reason: problem.UnderReplicated, Severity: problem.Warning, Object: "group/0", Cause: "c is down", Remedy: "wait"},
		{Reason: problem.UnderReplicated, Severity: problem.Warning, Object: "group/1", Cause: "c is down", Remedy: "wait"},
	}, 4
	const want = `
critical: certificate_expired
  certificate/b/peer: expired\x1b[2J\n
  remedy: renew\r
warning: under_replicated
  group/0: c is down
  group/1: c is down
  remedy: wait
and 4 more with the same reasons
`
	f := newFakeAdmin(t, st)
	out, _ := f.run(t, 0, "cluster", "status")
	if !strings.HasSuffix(out, want) || strings.Count(out, " failing ") != 1 {
		t.Errorf("status: got\n%s\nwant one failing broker and the ending%s", out, want)
	}
	for _, format := range []string{"table", "json"} {
		out, errs := f.run(t, 1, "cluster", "status", "--check", "-o", format)
		wantContains(t, out+errs, "certificate_expired", "felix: found 7 problems\n")
	}
	out, _ = newFakeAdmin(t, healthyCluster()).run(t, 0, "cluster", "status", "--check")
	wantContains(t, out, "\nno problems\n")
}

// The broker lists these problems only after a delay, and its tables are empty until then.
func TestClusterStatusWithoutACatalogIsNotHealthy(t *testing.T) {
	for _, report := range []string{
		"the metadata group has no majority as seen from broker a: it has reached no leader",
		"this broker has not joined the cluster yet",
	} {
		st := admin.ClusterStatus{Asked: "a", Problem: report, Problems: []admin.Problem{}}
		out, errs := newFakeAdmin(t, st).run(t, 1, "cluster", "status", "--check")
		wantContains(t, out+errs, "cluster unknown, ", "warning: broker_not_ready", report, "found 1 problem\n")
	}
}

func TestClusterStatusDuringAnElectionDoesNotEndWithNoProblems(t *testing.T) {
	st := healthyCluster()
	st.Problems, st.Groups[0].Leader = []admin.Problem{}, ""
	out, _ := newFakeAdmin(t, st).run(t, 0, "cluster", "status", "--check")
	if want := "\nno leader in 1 group; that becomes a problem after 15 s\n"; !strings.HasSuffix(out, want) {
		t.Errorf("cluster status: got\n%s\nwant the ending %q", out, want)
	}
}
