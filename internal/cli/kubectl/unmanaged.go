package kubectl

import (
	"context"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/types"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/clusterops"
	"felix.dev/felix/internal/cli/kubectl/kube"
	"felix.dev/felix/internal/cli/kubectl/show"
	"felix.dev/felix/internal/sharedbroker"
)

// unmanaged returns the streams and caches that none of the given objects names, from one FelixBroker or, if brokerName
// is empty, from all. It prints a warning for brokers that it cannot query.
func (a *app) unmanaged(ctx context.Context, api *kube.API, brokerName string, streams []v1alpha1.FelixStream, caches []v1alpha1.FelixCache) []show.UnmanagedEntry {
	warn := func(err error) {
		if err != nil {
			fmt.Fprintln(a.env.Stderr, "warning: unmanaged streams and caches are not shown:", oneLine(err))
		}
	}
	brokers, err := namedOrAllBrokers(ctx, api, brokerName)
	warn(err)
	var all []show.UnmanagedEntry
	for i := range brokers {
		if b := &brokers[i]; !b.IsRelay() {
			stored, err := a.storedEntries(ctx, api, b)
			warn(err)
			all = append(all, stored...)
		}
	}
	type key struct {
		broker     types.NamespacedName
		kind, name string
	}
	managed := make(map[key]bool)
	for i := range streams {
		managed[key{sharedbroker.BrokerOf(api.Namespace, streams[i].Spec.BrokerRef), "stream", streams[i].WireName().String()}] = true
	}
	for i := range caches {
		managed[key{sharedbroker.BrokerOf(api.Namespace, caches[i].Spec.BrokerRef), "cache", caches[i].WireName().String()}] = true
	}
	return slices.DeleteFunc(all, func(e show.UnmanagedEntry) bool {
		return managed[key{types.NamespacedName{Namespace: api.Namespace, Name: e.Broker}, e.Kind, e.Name}]
	})
}

func namedOrAllBrokers(ctx context.Context, api *kube.API, name string) ([]v1alpha1.FelixBroker, error) {
	if _, shared := sharedbroker.ParseConnectionName(name); shared {
		return nil, nil
	}
	if name == "" {
		return api.Brokers(ctx)
	}
	b, err := api.Broker(ctx, name)
	if err != nil {
		return nil, err
	}
	return []v1alpha1.FelixBroker{*b}, nil
}

// storedEntries returns the streams and caches of all tenants of a FelixBroker.
func (a *app) storedEntries(ctx context.Context, api *kube.API, b *v1alpha1.FelixBroker) (all []show.UnmanagedEntry, _ error) {
	pods, _ := api.Pods(ctx, b.Name) // without the list, the pod names come from the status
	q, err := a.connectAdmin(ctx, api, b, pods)
	if err != nil {
		return nil, err
	}
	defer q.close()
	add := func(kind, name, durability string, owner admin.Owner, shards []admin.Shard) {
		e := show.UnmanagedEntry{Name: name, Kind: kind, Broker: b.Name, Durability: durability, Shards: len(shards), Partial: clusterops.Partial(shards)}
		if owner.Namespace != "" && owner.Namespace != b.Namespace {
			e.Owner = owner.Namespace + "/" + owner.Name
		}
		for i := range shards {
			e.Bytes += shards[i].LogBytes
		}
		all = append(all, e)
	}
	err = q.tryEach(ctx, func(ctx context.Context, c *admin.Client) error {
		streams, err := c.Streams(ctx, "", "")
		if err != nil {
			return err
		}
		all = nil
		for _, s := range streams {
			add("stream", s.Spec.String(), s.Spec.Durability, s.Spec.Owner, s.Shards)
		}
		caches, err := c.Caches(ctx, "", "")
		for _, s := range caches {
			add("cache", s.Spec.String(), s.Spec.Durability, s.Spec.Owner, s.Shards)
		}
		return err
	})
	return all, err
}
