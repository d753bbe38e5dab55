package kubectl

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/cli/kubectl/decide"
	"felix.dev/felix/internal/cli/kubectl/kube"
)

// checkHibernation returns an error if stopping the pods of b could destroy a volume. Otherwise it returns the
// terminating PVCs, whose volumes all have the reclaim policy Retain. The plugin checks this itself, because an older
// operator may not. It relies on the operator's report only if the user may not list PVCs.
func checkHibernation(ctx context.Context, api *kube.API, b *v1alpha1.FelixBroker) (terminating []string, _ error) {
	if !b.HasStorage() {
		return nil, nil
	}
	refusal := func(reason, remedy string) error {
		return &decide.Refusal{Reason: fmt.Sprintf("cannot hibernate %s/%s: %s", b.Namespace, b.Name, reason), Remedy: remedy}
	}
	claims, err := api.Claims(ctx, b.Name)
	if _, denied := errors.AsType[*kube.Denied](err); denied {
		if message, ok := decide.Reported(b, v1alpha1.ConditionStorageReady, v1alpha1.ReasonClaimTerminating); ok {
			return nil, refusal(message, "")
		}
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	const advice = "run 'kubectl felix recover' to see how to save the volume"
	for _, c := range decide.Terminating(claims) {
		volume, err := api.Volume(ctx, c.Spec.VolumeName)
		switch _, denied := errors.AsType[*kube.Denied](err); {
		case denied:
			return nil, refusal("PVC "+c.Name+" is terminating, and its reclaim policy is unknown: missing permission to get persistentvolumes", advice)
		case err != nil:
			return nil, fmt.Errorf("check the volume of terminating PVC %s: %w", c.Name, err)
		case volume.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimRetain:
			return nil, refusal("PVC "+c.Name+" is terminating, so stopping its pod would destroy the volume", advice)
		}
		terminating = append(terminating, c.Name)
	}
	return terminating, nil
}
