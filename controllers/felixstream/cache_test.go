package felixstream

import (
	"context"
	"testing"
	"testing/synctest"

	"k8s.io/apimachinery/pkg/api/meta"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/manager"

	"felix.dev/felix/controllers/fleet"
	"felix.dev/felix/internal/testkit"
)

type clientWithoutCRD struct {
	client.Client

	lists int
}

func (c *clientWithoutCRD) List(context.Context, client.ObjectList, ...client.ListOption) error {
	c.lists++
	return &meta.NoKindMatchError{}
}

// runnableRecorder panics if a controller or an index is registered with it.
type runnableRecorder struct {
	manager.Manager

	reader client.Reader
	added  manager.Runnable
}

func (m *runnableRecorder) GetAPIReader() client.Reader { return m.reader }

func (m *runnableRecorder) Add(r manager.Runnable) error {
	m.added = r
	return nil
}

func TestCacheControllerWaitsForItsCRD(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := &clientWithoutCRD{}
		mgr := &runnableRecorder{reader: api}
		testkit.Must(t, SetupCaches(mgr, Config{Client: api, Dialer: &fleet.Fleet{}}, ""))
		ctx, cancel := context.WithTimeout(t.Context(), crdPollInterval*5/2)
		defer cancel()
		if err := mgr.added.Start(ctx); err != nil || api.lists != 3 {
			t.Errorf("returned %v after %d checks", err, api.lists)
		}
	})
}
