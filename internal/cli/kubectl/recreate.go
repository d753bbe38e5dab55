package kubectl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/yaml"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/internal/cli/kubectl/decide"
	"felix.dev/felix/internal/cli/kubectl/kube"
)

// recreate deletes a FelixBroker with its data and creates the FelixBroker again. The manifest is saved to a file
// first, so that the user can finish manually after an interruption.
func (a *app) recreate(ctx context.Context, api *kube.API, s *decide.Snapshot, o *recoverOptions) error {
	b := s.Broker
	var err error
	// Continue if the FelixCaches cannot be listed, because an older installation lacks their CRD or the permission.
	if s.Caches, err = api.Caches(ctx, b.Name); err != nil {
		s.CachesUnknown = true
		fmt.Fprintf(a.env.Stderr, "cannot list the FelixCaches: %s\n", oneLine(err))
	}
	s.Shared, err = api.SharedObjects(ctx, b)
	s.SharedUnknown = err != nil
	r, err := decide.PlanRecreate(s)
	if err != nil {
		return err
	}
	if err := a.confirmLoss(ctx, r.Loss, o.confirm); err != nil {
		return err
	}
	file := o.saveFile
	file = cmp.Or(file, b.Name+"-before-recreate.yaml")
	if err := saveManifest(file, r.Object); err != nil {
		return err
	}
	fmt.Fprintf(a.env.Stderr, "saved the FelixBroker manifest to %s\n", file)
	spec := map[string]any{}
	if r.Unprotect {
		spec["deletionPolicy"] = v1alpha1.BrokerDelete
	}
	if r.Discard {
		spec["storage"] = map[string]any{"whenDeleted": v1alpha1.ClaimDelete}
	}
	if r.RetainClaims {
		spec["storage"] = map[string]any{"whenDeleted": v1alpha1.ClaimRetain}
	}
	if len(spec) > 0 {
		if _, err := api.PatchBroker(ctx, b.Name, map[string]any{"spec": spec}); err != nil {
			return err
		}
	}
	if err := a.replaceBroker(ctx, api, b, &r, o.wait); err != nil {
		return partialErrorf(err, "to finish manually, run: kubectl delete felixbroker %[1]s -n %[2]s; once it is deleted: kubectl delete persistentvolumeclaims -n %[2]s -l %[3]s; then: kubectl create -f %[4]s",
			b.Name, b.Namespace, labels.SelectorFromSet(desired.Selector(b)), file)
	}
	fmt.Fprintf(a.env.Stdout, "%s/%s was recreated. Once it is ready, the operator recreates its streams and caches empty, except those with driftPolicy Report\n", b.Namespace, b.Name)
	return nil
}

// replaceBroker deletes a FelixBroker and its PVCs, then creates the new FelixBroker. It retries transient errors.
func (a *app) replaceBroker(ctx context.Context, api *kube.API, b *v1alpha1.FelixBroker, r *decide.Recreate, w waitOptions) error {
	err := a.pollOperator(ctx, api, b.Name, &w, "the deletion of "+b.Name, func(ctx context.Context) (string, bool, error) {
		return deleteBroker(ctx, api, b, r.Unblock)
	})
	if err != nil {
		return err
	}
	err = a.poll(ctx, &w, "the deletion of the PVCs", func(ctx context.Context) (string, bool, error) {
		left, err := api.Claims(ctx, b.Name)
		for i := range left {
			if err == nil && left[i].DeletionTimestamp == nil {
				err = api.DeleteClaim(ctx, left[i].Name, left[i].UID)
			}
		}
		return fmt.Sprintf("waiting for PVC deletion: %d remaining", len(left)), err == nil && len(left) == 0, err
	})
	if err != nil {
		return err
	}
	return a.poll(ctx, &w, "the creation of the FelixBroker", func(ctx context.Context) (string, bool, error) {
		err := api.CreateBroker(ctx, r.Object)
		return "", err == nil, err
	})
}

func saveManifest(file string, b *v1alpha1.FelixBroker) error {
	text, err := yaml.Marshal(b)
	if err != nil {
		return fmt.Errorf("save the FelixBroker: %w", err)
	}
	if err := os.WriteFile(file, text, 0o600); err != nil {
		return fmt.Errorf("save the FelixBroker: %w; nothing was deleted", err)
	}
	return nil
}

// deleteBroker requests the deletion of a FelixBroker, and reports whether it and its pods are gone. unblock is
// decide.Recreate.Unblock.
func deleteBroker(ctx context.Context, api *kube.API, b *v1alpha1.FelixBroker, unblock string) (progress string, done bool, err error) {
	now, err := api.Broker(ctx, b.Name)
	_, missing := errors.AsType[*kube.MissingError](err)
	switch {
	case missing:
		pods, err := api.Pods(ctx, b.Name)
		if err != nil || len(pods) == 0 {
			return "", err == nil, err
		}
		return "waiting for pods to terminate: " + joinPodNames(pods) + " (if a pod's node is permanently lost, run 'kubectl delete pod POD --force')", false, nil
	case err != nil:
		return "", false, err
	case now.UID != b.UID:
		return "", false, &decide.Refusal{Reason: fmt.Sprintf("FelixBroker %s/%s was recreated by another user or controller during recovery", b.Namespace, b.Name)}
	case now.DeletionTimestamp == nil:
		if err := api.DeleteBroker(ctx, b.Name, b.UID); err != nil {
			return "", false, err
		}
	}
	progress = "waiting for the operator to finalize the FelixBroker"
	blocker, blocked := decide.Reported(now, v1alpha1.ConditionProgressing, v1alpha1.ReasonDeleting)
	if unblock == "" {
		if blocked { // the operator's message has a remedy, after which the command continues
			progress += fmt.Sprintf("; the operator reports %q", blocker)
		}
		return progress, false, nil
	}
	if blocked {
		return "", false, &decide.Refusal{Reason: fmt.Sprintf("the operator reports %q", blocker), Remedy: unblock}
	}
	_, failing := decide.Reported(now, v1alpha1.ConditionProgressing, v1alpha1.ReasonFailed)
	if failing || now.Spec.State == v1alpha1.StatePaused { // either hides a blocked deletion in the status
		progress += "; if other namespaces use it, the deletion is blocked; " + unblock
	}
	return progress, false, nil
}

func joinPodNames(pods []corev1.Pod) string {
	var names []string
	for i := range pods {
		names = append(names, pods[i].Name)
	}
	return strings.Join(names, ", ")
}
