//go:build controllers

package controllers

import (
	"testing"
)

func TestBrokerBecomesReady(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	is := l.read(b)
	if is.Status.ClusterID == "" || is.Status.ReadyReplicas != 3 || len(is.Status.Brokers) != 3 {
		t.Errorf("status: %+v", is.Status)
	}
}
