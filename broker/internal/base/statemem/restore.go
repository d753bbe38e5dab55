package statemem

import "fmt"

// loadablePercent is loadPercent as a share of the broker's memory limit.
const loadablePercent = 72

// restorable returns the memory that a privileged restore may add. It can store as much as a start can load, so that
// state which a broker serves can be restored with the same memory limit.
func (u Usage) restorable() int64 {
	return max(u.Limit-u.Used+u.StoredLimit/100*(loadPercent-100), 0)
}

// CheckRestore returns an error if need bytes of state cannot fit on the brokers, however the shards are placed. Only a
// privileged restore may exceed the shares of its streams and tenants.
func CheckRestore(brokers []Usage, need int64, privileged bool) error {
	var free, shared, loadable int64
	for _, u := range brokers {
		free += u.restorable()
		shared += max(u.Limit-u.Used+Reserve(u.StoredLimit), 0)
		loadable += u.StoredLimit / 100 * loadPercent
	}
	switch {
	case len(brokers) == 0:
	case need > free:
		limit := (loadable - free + need) / int64(len(brokers)) / loadablePercent * 100
		return fmt.Errorf("the restored state needs %s of memory on all replicas, and %s is available; "+
			"raise each broker's memory limit to more than %s, or restore fewer streams", size(need), size(free), size(limit))
	case need > shared && !privileged:
		return fmt.Errorf("the restored state needs %s of memory on all replicas, and a tenant can use at most %s; "+
			"use a token that may change the cluster, or raise the brokers' memory limit", size(need), size(shared))
	}
	return nil
}
