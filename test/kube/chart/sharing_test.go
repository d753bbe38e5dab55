//go:build chart

package chart

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/proc"
	"felix.dev/felix/test/release/release"
)

const (
	succeeds = false
	fails    = true

	internalAutoscaler = "autoscaling: {mode: Internal, maxReplicas: 9, metrics: [{type: Connections, target: 1k}]}"
)

func TestHelmSharesAFelixBroker(t *testing.T) {
	r := newRelease(t, "sharing")
	defer r.remove()
	const listener = "listeners: [{name: quic, port: 5000}], "
	testkit.Must(t, r.upgrade(listener+"replicas: 3"))

	r.kubectlScale(4)
	r.expect("kubectl scale, upgrade", r.upgrade(listener+"replicas: 3"), succeeds, 4, "stays 4")
	r.crash = true
	r.expect("failed upgrade to 6 replicas", r.upgrade(listener+"replicas: 6"), fails, 4, "from 6 to 4")

	r.hpaScale(7)
	testkit.Must(t, r.c.Patch(t.Context(), r.broker(), mergePatch(`{"metadata":{"annotations":{"felix.dev/applied-replicas":null}}}`)))
	r.expect("HPA, upgrade of an object from 0.5.0 to 5 replicas", r.upgrade(listener+internalAutoscaler+", replicas: 5"), succeeds, 5, "from 7 to 5")

	r.autoscale(8)
	r.edit(`"listeners":[{"name":"quic","port":6000}]`)
	r.expect("internal autoscaler, edit, rollback", r.helm("", "rollback"), succeeds, 8, "listeners[name='quic'].port stays as it was edited")
	if got := r.broker().Spec.Listeners[0].Port; got != 6000 {
		t.Errorf("the edited port after a rollback: got %d, want 6000", got)
	}
}

// kubectl would run a rollback's Job beside the upgrade's.
func TestTemplateOmitsTheRollbackJob(t *testing.T) {
	for name, object := range render(t, read(t, root+"/config/deploy/values.yaml")) {
		if job, ok := object.(*batchv1.Job); ok && strings.Contains(job.Annotations["helm.sh/hook"], "rollback") {
			t.Errorf("helm template printed %s, want no Job for rollbacks", name)
		}
	}
}

// Every step follows every other one at least once. cmd/felix-operator tests longer orders against a model.
func TestEveryPairOfScalingAndHelmCommands(t *testing.T) {
	testkit.SoakOnly(t)
	r := newRelease(t, "pairs")
	defer r.remove()
	testkit.Must(t, r.upgrade("replicas: 3"))
	requested, want := int32(3), int32(3) // requested is 0 if the values have no count
	spec := func(count int32) string {
		if count == 0 {
			return ""
		}
		return fmt.Sprint("replicas: ", count)
	}
	fresh := int32(3)
	next := func() int32 { // a count that is not in use
		fresh = 4 + (fresh-3)%90
		return fresh
	}
	steps := []func(name string){
		func(string) { want = next(); r.kubectlScale(want) },
		func(string) { want = next(); r.hpaScale(want) },
		func(name string) { r.expect(name+"upgrade", r.upgrade(spec(requested)), succeeds, want, "") },
		func(name string) {
			requested = next()
			want = requested
			r.expect(name+"upgrade with a new count", r.upgrade(spec(requested)), succeeds, want, "changes from")
		},
		func(name string) {
			requested = 0
			r.expect(name+"upgrade without a count", r.upgrade(""), succeeds, want, "")
		},
		func(name string) {
			r.crash = true
			r.expect(name+"failed upgrade with a new count", r.upgrade(spec(next())), fails, want, "changes from")
		},
		func(name string) {
			testkit.Must(t, r.upgrade(spec(next())))
			want = next()
			r.hpaScale(want)
			r.expect(name+"upgrade, HPA, rollback", r.helm("", "rollback"), succeeds, want, "")
		},
		func(name string) {
			testkit.Must(t, r.upgrade(internalAutoscaler+", "+spec(requested)))
			want = next()
			r.autoscale(want)
			r.expect(name+"internal autoscaler, rollback", r.helm("", "rollback"), succeeds, want, fmt.Sprint(want))
		},
		func(name string) {
			testkit.Must(t, r.helm("", "uninstall"))
			r.expect(name+"uninstall, install", r.upgrade(spec(requested)), succeeds, want, "")
		},
	}
	// This is a de Bruijn sequence, with its first step repeated at the end.
	var order []int
	for i := range steps {
		order = append(order, i)
		for j := i + 1; j < len(steps); j++ {
			order = append(order, i, j)
		}
	}
	order = append(order, 0)
	for n, i := range order {
		steps[i](fmt.Sprint("after the steps ", order[:n], ": "))
	}
}

// A rollback runs the hooks and the image of the revision that it restores.
func TestRollbackToTheReleasedChart(t *testing.T) {
	testkit.SoakOnly(t)
	commit := release.All[4].Commit // 0.5.0, the last release whose hook fails on a scaled count
	source, _, err := release.Build(t.Context(), root, commit)
	testkit.Must(t, err)
	operator, err := release.Cached(commit, "felix-operator-"+release.Toolchain, func(path string) error {
		_, err := proc.Runner{Dir: source, Env: release.BuildEnv}.Try(t.Context(), "go", "build", "-o", path, "./cmd/felix-operator")
		return err
	})
	testkit.Must(t, err)
	r := newRelease(t, "released")
	defer r.remove()
	r.operators = map[string]string{"felix:released": operator}
	chart := withoutOperator(t, filepath.Join(source, "charts", "felix"))
	released := func(spec string) error {
		return r.helm(r.values(spec), "upgrade", chart, "--install", "--take-ownership", "--set", "image.tag=released", r.atomic)
	}
	testkit.Must(t, released("replicas: 3"))
	r.crash = true
	r.expect("failed upgrade", r.upgrade("replicas: 5"), fails, 3, "from 3 to 5")

	r.kubectlScale(4)
	if err := released("replicas: 3"); err == nil || r.status() != "pending-rollback" {
		t.Fatalf("an upgrade of a scaled FelixBroker with 0.5.0 ended with %v and the status %s, want a pending rollback", err, r.status())
	}
	testkit.Must(t, r.helm("", "rollback", "1", "--no-hooks"))
	r.expect("upgrade of the jammed release", r.upgrade("replicas: 3"), succeeds, 4, "stays 4")

	// The manual's procedures.
	r.expect("return to 0.5.0 with the scaled count", released("replicas: 4"), succeeds, 4, "")
	r.crash = true
	r.expect("failed upgrade after that", r.upgrade("replicas: 4"), fails, 4, "")
}
