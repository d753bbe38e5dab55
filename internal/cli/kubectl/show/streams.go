package show

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/clusterops"
	"felix.dev/felix/internal/sharedbroker"
	"felix.dev/felix/internal/text/term"
)

// Streams prints a table of FelixStreams.
func Streams(w io.Writer, all []v1alpha1.FelixStream, now time.Time, wide bool) {
	if len(all) == 0 {
		fmt.Fprintln(w, "no streams")
		return
	}
	printStreamTable(w, "STREAM", all, now, wide)
}

// Caches prints a table of FelixCaches, with the same columns as the table of FelixStreams.
func Caches(w io.Writer, all []v1alpha1.FelixCache, now time.Time, wide bool) {
	streams := make([]v1alpha1.FelixStream, len(all))
	for i := range all {
		c, s := &all[i], &streams[i]
		name := c.WireName()
		s.ObjectMeta = c.ObjectMeta
		s.Spec = v1alpha1.FelixStreamSpec{
			BrokerRef: c.Spec.BrokerRef, Tenant: name.Tenant, StreamNamespace: name.Namespace, StreamName: name.Stream,
			Durability: v1alpha1.Durability(c.Spec.Durability), Shards: c.Spec.Shards,
		}
		s.Status = v1alpha1.FelixStreamStatus{Bytes: c.Status.LogBytes, Shards: c.Status.Shards, ShardSummary: c.Status.ShardSummary, Conditions: c.Status.Conditions}
	}
	printStreamTable(w, "CACHE", streams, now, wide)
}

// ConsumerGroups prints a table of consumer groups.
func ConsumerGroups(w io.Writer, all []admin.ConsumerGroup) {
	if len(all) == 0 {
		fmt.Fprintln(w, "no consumer groups")
	}
	t := term.NewKubectlTable("STREAM", "GROUP", "LAG", "IN-FLIGHT", "DEAD-LETTERS", "LOST")
	for i := range all {
		g := &all[i]
		t.Row(g.Name, g.Group, g.Lag, g.InFlight, g.DeadLetters, term.UnlessZero(g.Lost))
	}
	fmt.Fprint(w, t)
}

func printStreamTable(w io.Writer, kind string, all []v1alpha1.FelixStream, now time.Time, wide bool) {
	header := []string{kind, "READY", "DURABILITY", "SHARDS", "LED", "IN-SYNC", "BYTES", "REASON"}
	if wide {
		header = append(header, "BROKER", "FULL NAME", "LEADERS", "AGE")
	}
	t := term.NewKubectlTable(header...)
	for i := range all {
		s := &all[i]
		row := []any{s.Name, readyStatus(s), s.Spec.Durability}
		if c := s.Status.ShardSummary; c != nil {
			row = append(row, c.Total, c.Led, c.InSync)
		} else {
			row = append(row, s.Spec.Shards, "", "")
		}
		bytes := ""
		if s.Status.Bytes != nil {
			bytes = term.Bytes(s.Status.Bytes.Value())
		} else if s.Status.ShardSummary != nil {
			bytes = clusterops.Unknown
		}
		row = append(row, bytes, streamProblem(s))
		if wide {
			row = append(row, brokerName(s), s.WireName(), formatLeaderCounts(s), age(now, s.CreationTimestamp.Time))
		}
		t.Row(row...)
	}
	fmt.Fprint(w, t)
}

// brokerName returns NAME, or NAME.NAMESPACE for a FelixBroker in another namespace.
func brokerName(s *v1alpha1.FelixStream) string {
	broker := sharedbroker.BrokerOf(s.Namespace, s.Spec.BrokerRef)
	if broker.Namespace == s.Namespace {
		return broker.Name
	}
	return sharedbroker.ConnectionName(broker)
}

func readyStatus(s *v1alpha1.FelixStream) string {
	if c := findCondition(s.Status.Conditions, v1alpha1.ConditionReady); c != nil {
		return string(c.Status)
	}
	return string(metav1.ConditionUnknown)
}

// streamProblem describes the first condition that needs attention, or returns "".
func streamProblem(s *v1alpha1.FelixStream) string {
	for _, c := range s.Status.Conditions {
		if isNormal(&c) {
			continue
		}
		text := c.Reason
		if c.Message != "" {
			text += ": " + c.Message
		}
		return text
	}
	return ""
}

// formatLeaderCounts returns the number of shards that each broker leads, as NODE=COUNT pairs.
func formatLeaderCounts(s *v1alpha1.FelixStream) string {
	counts := map[string]int{}
	var names []string
	for _, shard := range s.Status.Shards {
		if shard.Leader == "" {
			continue
		}
		if counts[shard.Leader] == 0 {
			names = append(names, shard.Leader)
		}
		counts[shard.Leader]++
	}
	slices.Sort(names)
	for i, n := range names {
		names[i] = fmt.Sprintf("%s=%d", n, counts[n])
	}
	return strings.Join(names, " ")
}
