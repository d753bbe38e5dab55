//go:build controllers

package controllers

import (
	"fmt"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// newStream returns a FelixStream that refers to the FelixBroker of newBroker.
func (l *testEnv) newStream(name string, change ...func(*v1alpha1.FelixStream)) *v1alpha1.FelixStream {
	s := &v1alpha1.FelixStream{
		ObjectMeta: metav1.ObjectMeta{Namespace: l.namespace, Name: name},
		Spec: v1alpha1.FelixStreamSpec{
			BrokerRef:  v1alpha1.BrokerReference{Name: "fx"},
			Durability: v1alpha1.DurabilityQuorum,
		},
	}
	for _, c := range change {
		c(s)
	}
	return s
}

// withDeletePolicy makes deleting the object delete the stream.
func withDeletePolicy(s *v1alpha1.FelixStream) { s.Spec.DeletionPolicy = v1alpha1.StreamDelete }

func (l *testEnv) createStream(s *v1alpha1.FelixStream) *v1alpha1.FelixStream {
	l.Helper()
	l.must(l.client.Create(l.Context(), s))
	return s
}

func (l *testEnv) readStream(s *v1alpha1.FelixStream) *v1alpha1.FelixStream {
	l.Helper()
	var is v1alpha1.FelixStream
	l.must(l.client.Get(l.Context(), client.ObjectKeyFromObject(s), &is))
	return &is
}

// editStream updates a FelixStream, retrying on conflicts.
func (l *testEnv) editStream(s *v1alpha1.FelixStream, change func(*v1alpha1.FelixStream)) {
	l.Helper()
	l.eventually("edit "+s.Name, func() error {
		is := l.readStream(s)
		change(is)
		err := l.client.Update(l.Context(), is)
		if err != nil && !apierrors.IsConflict(err) {
			l.Fatal(err)
		}
		return err
	})
}

// streamUntil waits for conditions that reflect the latest generation.
func (l *testEnv) streamUntil(s *v1alpha1.FelixStream, conditions ...string) {
	l.Helper()
	l.eventually(s.Name+": "+strings.Join(conditions, ", "), func() error {
		is := l.readStream(s)
		if is.Status.ObservedGeneration != is.Generation {
			return fmt.Errorf("generation %d, observed %d", is.Generation, is.Status.ObservedGeneration)
		}
		for _, c := range conditions {
			if err := want(is.Status.Conditions, c); err != nil {
				return err
			}
		}
		return nil
	})
}

// served waits until a stream matches its FelixStream.
func (l *testEnv) served(s *v1alpha1.FelixStream) {
	l.Helper()
	l.streamUntil(s, "Ready=True", "InSync=True", "ConfigApplied=True", "Placed=True", "Supported=True")
}

// storedStream returns the stream from the simulated brokers.
func (l *testEnv) storedStream(s *v1alpha1.FelixStream) (admin.Stream, bool) {
	n := s.WireName()
	return l.brokers(l.newBroker()).Made(admin.Name{Tenant: n.Tenant, Namespace: n.Namespace, Stream: n.Stream})
}

// deleteAndWait deletes an object and waits until it is gone.
func (l *testEnv) deleteAndWait(o client.Object) {
	l.Helper()
	l.must(client.IgnoreNotFound(l.client.Delete(l.Context(), o)))
	l.gone(o)
}

func (l *testEnv) gone(o client.Object) {
	l.Helper()
	l.eventually(o.GetName()+" is gone", func() error {
		err := l.client.Get(l.Context(), client.ObjectKeyFromObject(o), o)
		if apierrors.IsNotFound(err) {
			return nil
		}
		return fmt.Errorf("it is there: finalizers %v, %w", o.GetFinalizers(), err)
	})
}
