package plan

import (
	"fmt"
	"slices"
	"strings"

	"felix.dev/felix/api/v1alpha1"
)

// terminatingClaims returns the terminating PVCs whose volumes store data of a current broker.
func (v *view) terminatingClaims() (claims []*Claim) {
	for i := range v.Claims {
		c := &v.Claims[i]
		inUse := v.pods[c.Ordinal] != nil || v.StatefulSet != nil && c.Ordinal < v.replicas()
		if c.Terminating && inUse && c.Lost == "" && !c.Capacity.IsZero() && !v.isEvacuated(c) {
			claims = append(claims, c)
		}
	}
	return claims
}

// endangeredClaims returns the terminating PVCs whose pods are not terminating yet. Stopping such a pod would complete
// the PVC's deletion.
func (v *view) endangeredClaims() []*Claim {
	return slices.DeleteFunc(v.terminatingClaims(), func(c *Claim) bool {
		p := v.pods[c.Ordinal]
		return p == nil || !p.Terminating.IsZero()
	})
}

func terminatingWait(claims []*Claim) Wait {
	names := make([]string, len(claims))
	for i, c := range claims {
		names[i] = c.Name
	}
	return stalledWait(v1alpha1.ReasonClaimTerminating,
		"terminating PVCs: %s; stopping a pod destroys its volume, so do not delete these pods; run 'kubectl felix recover' to see how to save the volumes", abridgeNames(names))
}

// checkStart reports whether the first n pods may be created. They may not if a PVC with a retained volume is missing
// or terminating. Its broker would get an empty volume, and the cluster would treat the retained shards as lost.
func (v *view) checkStart(n int32) (Wait, bool) {
	var vanishing []*Claim // PVCs that will disappear once their pods have stopped
	for i := range v.Claims {
		c := &v.Claims[i]
		if c.Terminating && c.Retained && c.Ordinal < n && (v.StatefulSet == nil || c.Ordinal >= v.replicas()) {
			vanishing = append(vanishing, c)
		}
	}
	if len(vanishing) > 0 {
		return terminatingWait(vanishing), false
	}
	return v.checkMissingClaims(n)
}

func (v *view) checkMissingClaims(n int32) (Wait, bool) {
	names := v.missingClaimNames(func(c MissingClaim) bool { return c.Retained && c.Ordinal < n })
	if names == "" {
		return Wait{}, true
	}
	return stalledWait(v1alpha1.ReasonClaimMissing,
		"missing PVCs with retained volumes: %s; the volumes still have the data, so the brokers do not start until you recreate the PVCs; run 'kubectl felix recover' for the steps", names), false
}

func (v *view) missingClaimNames(match func(MissingClaim) bool) string {
	var names []string
	for _, c := range v.Missing {
		if match(c) {
			names = append(names, fmt.Sprintf("%s (volume %s)", c.Name, c.Volume))
		}
	}
	return abridgeNames(names)
}

// reportVolumes adds Waits for terminating and missing PVCs to p, ahead of all other storage problems.
func (v *view) reportVolumes(p *Plan) {
	var waits []Wait
	if claims := v.terminatingClaims(); len(claims) > 0 {
		w := terminatingWait(claims)
		waits = append(waits, w.forCondition(v1alpha1.ConditionStorageReady), w.forCondition(v1alpha1.ConditionHealthy))
	}
	if w, ok := v.checkMissingClaims(maxReplicas); !ok {
		waits = append(waits, w.forCondition(v1alpha1.ConditionStorageReady))
	}
	if names := v.missingClaimNames(func(c MissingClaim) bool { return !c.Retained }); names != "" {
		w := stalledWait(v1alpha1.ReasonClaimLost, "deleted PVCs: %s; their brokers will start with empty volumes unless you restore the PVCs", names)
		waits = append(waits, w.forCondition(v1alpha1.ConditionStorageReady))
	}
	i := slices.IndexFunc(p.Waits, func(w Wait) bool { return w.Condition == v1alpha1.ConditionStorageReady })
	if i < 0 {
		i = len(p.Waits)
	}
	p.Waits = slices.Insert(p.Waits, i, waits...)
}

// abridgeNames joins the first few names, so that the remedy after them fits into a condition's message.
func abridgeNames(names []string) string {
	const shown = 5
	if len(names) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return strings.Join(names, ", ")
}
