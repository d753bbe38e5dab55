import java.time.Duration;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StoreQueryParameters;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.processor.StateRestoreListener;
import org.apache.kafka.streams.state.QueryableStoreTypes;
import org.apache.kafka.streams.state.Stores;

/** Sums the amounts of each key in a RocksDB store. streams_test.go describes the arguments and output. */
public class Balances {
    public static void main(String[] args) throws Exception {
        var config = new Properties();
        config.putAll(Map.of(
            "application.id", "shop", "group.instance.id", "only", "compression.type", "zstd",
            "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class));
        for (var arg : args) {
            var setting = arg.split("=", 2);
            config.put(setting[0], setting[1]);
        }
        var records = Integer.parseInt((String) config.remove("records"));
        var pending = new CountDownLatch(records);
        var builder = new StreamsBuilder();
        builder.<String, String>stream("orders").groupByKey()
            .aggregate(
                () -> "0",
                (key, amount, sum) -> amount.equals("close") ? null : String.valueOf(Long.parseLong(sum) + Long.parseLong(amount)),
                Materialized.<String, String>as(Stores.persistentTimestampedKeyValueStore("balances")).withCachingDisabled()
                    .withLoggingEnabled(Map.of("max.compaction.lag.ms", "1000", "delete.retention.ms", "1000", "segment.ms", "1000")))
            .toStream().foreach((key, sum) -> pending.countDown());

        var streams = new KafkaStreams(builder.build(), config);
        var restored = new AtomicLong();
        streams.setGlobalStateRestoreListener(new StateRestoreListener() {
            public void onRestoreStart(TopicPartition partition, String store, long start, long end) {}

            public void onBatchRestored(TopicPartition partition, String store, long end, long count) {}

            public void onRestoreEnd(TopicPartition partition, String store, long count) {
                restored.addAndGet(count);
            }
        });
        var running = new CountDownLatch(1);
        streams.setStateListener((state, previous) -> {
            if (state == KafkaStreams.State.RUNNING) {
                running.countDown();
            } else if (state == KafkaStreams.State.ERROR) {
                System.exit(1);
            }
        });
        streams.start();
        running.await();
        pending.await();
        System.out.println("restored " + restored);
        try (var all = streams.store(StoreQueryParameters.fromNameAndType("balances", QueryableStoreTypes.keyValueStore())).all()) {
            all.forEachRemaining(entry -> System.out.println(entry.key + " " + entry.value));
        }
        System.exit(streams.close(Duration.ofMinutes(1)) ? 0 : 1);
    }
}
