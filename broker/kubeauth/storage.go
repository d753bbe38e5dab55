package kubeauth

import (
	"context"
	"fmt"

	authenticationv1 "k8s.io/api/authentication/v1"

	"felix.dev/felix/broker/auth"
)

// JudgeStorage implements auth.Principal.DecideStorage. Every namespace's administrator can grant permissions on the
// streams of that namespace, so those permissions alone must not allow using the disks of another namespace's brokers.
func (j *authorizer) JudgeStorage(ctx context.Context, action auth.Action, s auth.Stream) (denial string, err error) {
	a, c := j.authenticator, &j.authenticator.cfg
	if c.Broker == "" || c.StoresData == nil {
		return "", nil
	}
	o, err := a.objectFor(ctx, resourceOf(action), s)
	if err != nil || o.namespace == c.BrokerNamespace {
		return "", err
	}
	exempt, exemptErr := a.exempt(ctx, o.namespace, action, false)
	if exempt {
		return "", nil
	}
	d, err := j.decide(ctx, []string{verbStore, verbManage}, brokerResource, c.BrokerNamespace, c.Broker)
	if err != nil || d.Allowed {
		return "", err
	}
	if exemptErr == nil { // the namespace's first stream may just have been created through another broker
		exempt, exemptErr = a.exempt(ctx, o.namespace, action, true)
	}
	if exempt || exemptErr != nil {
		return "", exemptErr
	}
	return fmt.Sprintf("storing data for namespace %s requires the verb %s on FelixBroker %s/%s; "+
		"to grant it, bind a Role in namespace %[3]s with the rule {apiGroups: [%[5]s], resources: [%[6]s], verbs: [%[2]s]} to %[7]s",
		o.namespace, verbStore, c.BrokerNamespace, c.Broker, group, brokerResource, j.user.info.Username), nil
}

// exempt reports whether a namespace needs no grant, because it has data on the brokers and is not evicted.
func (a *Authenticator) exempt(ctx context.Context, namespace string, action auth.Action, current bool) (bool, error) {
	joins := action == auth.GroupConsume
	switch stores, err := a.cfg.StoresData(ctx, namespace, joins, current); {
	case err != nil:
		return false, undecided(ctx, "permission", err)
	case !stores:
		return false, nil
	}
	evicted, err := a.evicted(ctx, namespace)
	if err != nil && joins { // groups must rebalance during an outage, and a member does not prolong the exemption
		return true, nil // the failed review is logged
	}
	return err == nil && !evicted, err
}

// evicted reports whether the brokers' owner has bound the verb evicted to the group of a namespace's ServiceAccounts.
// Reviewing the caller instead would let the namespace delegate its exemption to another user.
func (a *Authenticator) evicted(ctx context.Context, namespace string) (bool, error) {
	accounts := newUser(authenticationv1.UserInfo{Groups: []string{"system:serviceaccounts:" + namespace}})
	has := func(verb string) (bool, error) {
		d, err := a.decideAny(ctx, accounts, []string{verb}, brokerResource, a.cfg.BrokerNamespace, a.cfg.Broker)
		return d.Allowed, err
	}
	if marked, err := has(verbEvicted); !marked {
		return false, err
	}
	granted, err := has(verbStore) // a rule for all verbs evicts no namespace
	return !granted, err
}
