import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Prints the values of the three partitions of "orders" until it is killed. Its arguments are NAME=VALUE settings. */
public class Tail {
    public static void main(String[] args) {
        var config = new HashMap<String, Object>();
        config.put("auto.offset.reset", "earliest");
        for (var setting : args) {
            var parts = setting.split("=", 2);
            config.put(parts[0], parts[1]);
        }
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(new TopicPartition("orders", 0), new TopicPartition("orders", 1), new TopicPartition("orders", 2)));
            while (true) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    System.out.println(record.value());
                }
            }
        }
    }
}
