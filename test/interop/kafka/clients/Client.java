import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Drives the Java client. clients_test.go describes the arguments, input and output. */
public class Client {
    public static void main(String[] args) throws Exception {
        if (args[2].equals("produce")) {
            produce(args[0], args[1]);
        } else {
            consume(args[0], args[1], Integer.parseInt(args[3]));
        }
    }

    static void produce(String addr, String topic) throws Exception {
        var producers = new HashMap<String, KafkaProducer<String, String>>();
        var results = new ArrayList<Future<?>>();
        for (var line : new BufferedReader(new InputStreamReader(System.in)).lines().toList()) {
            var fields = line.split(" ");
            var producer = producers.computeIfAbsent(fields[0], codec -> new KafkaProducer<>(
                Map.<String, Object>of("bootstrap.servers", addr, "enable.idempotence", true, "compression.type", codec),
                new StringSerializer(), new StringSerializer()));
            var record = new ProducerRecord<>(topic, fields[1], fields[2].equals("null") ? null : fields[2]);
            record.headers().add("codec", fields[0].getBytes());
            results.add(producer.send(record));
        }
        for (var result : results) {
            result.get();
        }
        producers.values().forEach(KafkaProducer::close);
    }

    static void consume(String addr, String topic, int count) {
        var config = Map.<String, Object>of("bootstrap.servers", addr, "group.id", topic, "auto.offset.reset", "earliest", "enable.auto.commit", false);
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (count > 0) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    System.out.println(new String(record.headers().lastHeader("codec").value()) + " " + record.key() + " " + record.value());
                    count--;
                }
            }
            consumer.commitSync();
        }
    }
}
