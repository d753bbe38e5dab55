package registry

import (
	"log/slog"

	"felix.dev/felix/broker/catalog"
)

// logLayoutChange logs the progress of an addition of shards, and that a stream has ceased to be routed.
func logLayoutChange(log *slog.Logger, before, after *catalog.Entry) {
	if before.Epochs == after.Epochs && before.Spec.Shards == after.Spec.Shards {
		return
	}
	log = log.With(slog.String("stream", after.Spec.Name.String()))
	if before.Epochs.Routed && !after.Epochs.Routed {
		log.Info("stream is no longer routed", slog.String("cause", after.UnroutedCause()))
	}
	if now := after.Layout().Placement(); now.Unbounded() && !before.Layout().Placement().Unbounded() {
		log.Info("a key can be in any shard, so subscriptions by key read every shard")
	}
	switch shards, pending := after.Spec.Shards, after.Epochs.PendingShards(); {
	case shards > before.Spec.Shards:
		log.Info("added shards", "from", before.Spec.Shards, "to", shards)
	case after.Epochs.Sealing && !before.Epochs.Sealing:
		log.Info("adding shards; publishers pause", "from", shards, "to", pending)
	case pending > 0 && after.Epochs.Ended > before.Epochs.Ended:
		log.Warn("adding shards is pending until every shard accepts writes; publishers continue", "from", shards, "to", pending)
	case pending == 0 && before.Epochs.Adding != nil:
		log.Info("cancelled adding shards", "from", shards, "to", before.Epochs.PendingShards())
	}
}
