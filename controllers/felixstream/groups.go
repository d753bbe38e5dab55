package felixstream

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/fleet"
	"felix.dev/felix/controllers/status"
	"felix.dev/felix/internal/rules/grouppolicy"
)

// reconcileGroups applies spec.groups to a stream that the FelixStream owns, and returns d with the result.
func (r *Reconciler) reconcileGroups(ctx context.Context, s *snapshot, d decision, cluster fleet.Cluster) decision {
	groups := slices.Clone(s.stream.ConsumerGroups())
	listed := len(groups)
	for _, name := range status.RemovedGroups(s.stream, nil) {
		groups = append(groups, v1alpha1.ConsumerGroup{Name: name})
	}
	if len(groups) == 0 || d.blockingProblem != nil || s.actual == nil || isCopy(s.actual) {
		return d
	}
	d.groups = &status.GroupsObservation{Confirmed: map[string]v1alpha1.ConsumerGroupStatus{}}
	api, ok := cluster.(fleet.ConsumerGroups)
	if !ok {
		d.groups.Problem = newProblem(v1alpha1.ReasonNotSupported, "the operator's dialer does not support consumer groups")
		return d
	}
	for i, g := range groups {
		var problem *status.StreamProblem
		actual, err := readGroup(ctx, s, api, g.Name)
		switch {
		case err != nil:
		case i < listed:
			problem, err = r.reconcileGroup(ctx, s, api, g, actual, d.groups.Confirmed)
		default:
			err = r.releaseGroup(ctx, s, api, g, actual, &d)
		}
		var failure groupError
		if err != nil {
			ctrl.LoggerFrom(ctx).V(1).Info("consumer group request failed", "group", g.Name, "error", err.Error())
			failure = classifyGroupError(s.broker, g.Name, err)
			problem, d.retry = failure.problem, d.retry || failure.retry
		}
		switch {
		case d.groups.Problem == nil:
			d.groups.Problem = problem
		case problem != nil:
			d.groups.Problem.Message += "; " + problem.Message
		}
		if failure.affectsAll {
			break
		}
	}
	return d
}

// readGroup returns a group's settings, or nil if it does not exist.
func readGroup(ctx context.Context, s *snapshot, api fleet.ConsumerGroups, name string) (actual *admin.GroupSettings, err error) {
	switch settings, err := api.GroupSettings(ctx, wireName(s.stream), name); {
	case err == nil:
		actual = &settings
	case admin.IsUnknownPath(err) || !errors.Is(err, &admin.Error{Code: admin.CodeNotFound}):
		return nil, err
	}
	return actual, nil
}

// releaseGroup applies unsetPolicy to a group that has left the spec, and adds the result to d. g has only a name. The
// group is not deleted, because its consumers would then process every record again.
func (r *Reconciler) releaseGroup(ctx context.Context, s *snapshot, api fleet.ConsumerGroups, g v1alpha1.ConsumerGroup,
	actual *admin.GroupSettings, d *decision,
) error {
	switch {
	case actual == nil:
	case s.stream.Spec.UnsetPolicy == v1alpha1.UnsetReset:
		if _, err := api.ApplyGroup(ctx, wireName(s.stream), g.Name, groupConfig(g)); err != nil {
			return err
		}
		r.recordEvent(s.stream, &pendingEvent{
			reason: "GroupChanged", action: "Update",
			text: fmt.Sprintf("reset consumer group %q, which had %s; it keeps its position", g.Name, formatGroup(*actual)),
		})
	case !matchesSpec(s.broker, g, *actual):
		d.keptGroups = append(d.keptGroups, fmt.Sprintf("group %q with %s", g.Name, formatGroup(*actual)))
		return nil
	}
	d.groups.Released = append(d.groups.Released, g.Name)
	return nil
}

// reconcileGroup adds g to confirmed if the brokers have its settings. Otherwise it returns the drift that it left, or
// the error of a request.
func (r *Reconciler) reconcileGroup(ctx context.Context, s *snapshot, api fleet.ConsumerGroups, g v1alpha1.ConsumerGroup,
	actual *admin.GroupSettings, confirmed map[string]v1alpha1.ConsumerGroupStatus,
) (*status.StreamProblem, error) {
	event, drift := decideGroup(s, g, actual)
	if event == nil {
		return drift, nil
	}
	settings, err := api.ApplyGroup(ctx, wireName(s.stream), g.Name, groupConfig(g))
	if err != nil {
		return nil, err
	}
	confirmed[g.Name] = groupStatus(g, settings)
	if actual == nil || *actual != settings {
		r.recordEvent(s.stream, event)
	}
	return nil, nil
}

// decideGroup returns the event to record if g must be applied, or else the drift to report, if any. actual is nil if
// the group does not exist.
func decideGroup(s *snapshot, g v1alpha1.ConsumerGroup, actual *admin.GroupSettings) (*pendingEvent, *status.StreamProblem) {
	statuses := s.stream.Status.Groups
	i := slices.IndexFunc(statuses, func(last v1alpha1.ConsumerGroupStatus) bool { return last.Name == g.Name })
	// If the brokers have already confirmed this entry, any difference is drift caused by an external change.
	applied := i >= 0 && statuses[i].Applied == groupHash(g)
	report := applied && s.stream.Spec.DriftPolicy == v1alpha1.DriftReport
	switch {
	case actual == nil && report:
		return nil, newProblem(v1alpha1.ReasonDrifted, "group %q no longer exists and is not recreated because driftPolicy is Report", g.Name)
	case actual == nil && i >= 0:
		return &pendingEvent{
			warning: true, reason: "GroupRecreated", action: "Create",
			text: fmt.Sprintf("consumer group %q was missing from the brokers and has been recreated at its start", g.Name),
		}, nil
	case actual == nil:
		return &pendingEvent{reason: "GroupCreated", action: "Create", text: fmt.Sprintf("created consumer group %q", g.Name)}, nil
	case applied && statuses[i] == groupStatus(g, *actual):
		return nil, nil
	case report && !matchesSpec(s.broker, g, *actual):
		return nil, newProblem(v1alpha1.ReasonDrifted, "group %q differs from the spec: it has %s", g.Name, formatGroup(*actual))
	}
	event := &pendingEvent{reason: "GroupChanged", action: "Update", text: fmt.Sprintf("updated consumer group %q, which had %s", g.Name, formatGroup(*actual))}
	if applied {
		event.warning, event.reason = true, "DriftCorrected"
	}
	return event, nil
}

// matchesSpec reports whether a group has the settings of g and otherwise the brokers' defaults. A change of those is no drift.
func matchesSpec(b *v1alpha1.FelixBroker, g v1alpha1.ConsumerGroup, actual admin.GroupSettings) bool {
	convert := func(p admin.GroupPolicy) grouppolicy.Policy {
		return grouppolicy.New(p.MaxAttempts, p.Backoff, p.MaxBackoff, p.Visibility)
	}
	var defaults v1alpha1.ConsumerGroup
	if p := b.Spec.GroupPolicy; p != nil {
		defaults = v1alpha1.ConsumerGroup{MaxAttempts: p.MaxAttempts, Backoff: p.Backoff, MaxBackoff: p.MaxBackoff, Visibility: p.Visibility}
	}
	want := grouppolicy.Resolve(convert(groupConfig(g).GroupPolicy), convert(groupConfig(defaults).GroupPolicy))
	return actual.Ordered == g.Ordered && convert(actual.GroupPolicy) == want
}

func groupConfig(g v1alpha1.ConsumerGroup) admin.GroupConfig {
	duration := func(d *metav1.Duration) admin.Duration {
		if d == nil {
			return 0
		}
		return admin.Duration(d.Duration)
	}
	return admin.GroupConfig{Ordered: &g.Ordered, Start: strings.ToLower(g.Start), GroupPolicy: admin.GroupPolicy{
		MaxAttempts: uint32(max(g.MaxAttempts, 0)), Backoff: duration(g.Backoff), MaxBackoff: duration(g.MaxBackoff), Visibility: duration(g.Visibility),
	}}
}

// groupHash identifies the settings of g. It omits start, which has no effect on an existing group.
func groupHash(g v1alpha1.ConsumerGroup) string {
	p := groupConfig(g).GroupPolicy
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %d %d %d %t", p.MaxAttempts, p.Backoff, p.MaxBackoff, p.Visibility, g.Ordered))
	return hex.EncodeToString(sum[:12])
}

func groupStatus(g v1alpha1.ConsumerGroup, s admin.GroupSettings) v1alpha1.ConsumerGroupStatus {
	return v1alpha1.ConsumerGroupStatus{
		Name: g.Name, Applied: groupHash(g), MaxAttempts: int64(s.MaxAttempts), Ordered: s.Ordered,
		Backoff: time.Duration(s.Backoff).String(), MaxBackoff: time.Duration(s.MaxBackoff).String(), Visibility: time.Duration(s.Visibility).String(),
	}
}

func formatGroup(s admin.GroupSettings) string {
	return fmt.Sprintf("maxAttempts %d, backoff %s, maxBackoff %s, visibility %s, ordered %t",
		s.MaxAttempts, time.Duration(s.Backoff), time.Duration(s.MaxBackoff), time.Duration(s.Visibility), s.Ordered)
}

// groupError classifies the error of a consumer group request.
type groupError struct {
	problem *status.StreamProblem
	// affectsAll reports that requests for the stream's other groups would fail too.
	affectsAll bool
	// retry reports that the failure is likely to end soon.
	retry bool
}

func classifyGroupError(b *v1alpha1.FelixBroker, group string, err error) groupError {
	response, responded := errors.AsType[*admin.Error](err)
	switch {
	case admin.IsUnknownPath(err), responded && isNotFinalized(response):
		return groupError{affectsAll: true, problem: newProblem(v1alpha1.ReasonNotSupported,
			"spec.groups requires format version 7; upgrade FelixBroker %s and finalize the upgrade", b.Name)}
	case responded && response.Code == "feature_not_enabled":
		return groupError{affectsAll: true, problem: newProblem(v1alpha1.ReasonNotSupported, "the brokers cannot apply spec.groups: %s", response.Message)}
	}
	v := classifyError(b, err)
	return groupError{affectsAll: !v.permanent, retry: !v.permanent, problem: newProblem(v.problem.Reason, "group %q: %s", group, v.problem.Message)}
}
