package kubectl

import (
	"context"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/cli/kubectl/decide"
	"felix.dev/felix/internal/cli/kubectl/kube"
)

// selectBroker returns the FelixBroker named in args, which requires the get permission. If args is empty, it returns
// the only FelixBroker in the namespace, which requires the list permission.
func selectBroker(ctx context.Context, api *kube.API, args []string) (*v1alpha1.FelixBroker, error) {
	if len(args) > 0 {
		return api.Broker(ctx, args[0])
	}
	all, err := api.Brokers(ctx)
	if err != nil {
		return nil, err
	}
	return decide.OnlyBroker(all, api.Namespace)
}

func (a *app) connectTo(ctx context.Context, args []string) (*kube.API, *v1alpha1.FelixBroker, error) {
	api, err := a.connect()
	if err != nil {
		return nil, nil, err
	}
	b, err := selectBroker(ctx, api, args)
	return api, b, err
}
