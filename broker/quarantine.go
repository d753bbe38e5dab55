package broker

import (
	"errors"
	"log/slog"

	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/ops/adminapi"
	"felix.dev/felix/broker/internal/ops/consistency"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/vfs"
)

// scanQuarantine returns the quarantined directories that contain records, and updates quarantinedDirCount.
func (m *member) scanQuarantine() ([]string, error) {
	dirs, err := datadir.QuarantinedWithRecords(m.b.cfg.Volume, m.b.cfg.DataDir)
	if err == nil {
		m.quarantinedDirCount.Store(int64(len(dirs)))
	}
	return dirs, err
}

func (m *member) warnAboutQuarantine() {
	if dirs, err := m.scanQuarantine(); err != nil || len(dirs) > 0 {
		m.b.log.Warn("the quarantined data of a removed instance may be the only copy of some records: "+
			"its lost Durable shards return automatically if they can. Once 'felix cluster status' reports no lost shards, "+
			"read what you need with 'felix export', and delete the rest with 'felix cluster delete-quarantine'", slog.Any("directories", dirs), slog.Any("error", err))
	}
}

// deleteQuarantined deletes the quarantined data of this broker's diverged replicas and removed instances.
func (m *member) deleteQuarantined() error {
	if !m.shardsOpen.Load() { // without the catalog, no shard would appear to be lost
		return consistency.Refusal(errors.New("the broker is still starting, and may need its quarantined data; retry when it is ready"))
	}
	if err := m.salvage.CheckDeletable(); err != nil {
		return consistency.Refusal(err)
	}
	dirs, err := m.scanQuarantine()
	for _, dir := range dirs {
		err = errors.Join(err, vfs.RemoveAll(m.b.cfg.Volume, dir))
	}
	_, recount := m.scanQuarantine()
	return errors.Join(err, recount, m.node.DeleteQuarantined())
}

func (m *member) clusterMetrics() metrics.ClusterState {
	s := adminapi.Cluster{Cluster: m.cluster}.Metrics()
	s.RemovedData = int(m.quarantinedDirCount.Load())
	return s
}
