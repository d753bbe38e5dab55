import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.Future;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Runs idempotent producers of the Java client. faults_test.go describes the arguments and input. */
public class Producers {
    public static void main(String[] args) throws Exception {
        var producers = new HashMap<String, KafkaProducer<String, String>>();
        var results = new ArrayList<Future<?>>();
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            var fields = line.split(" ");
            var producer = producers.computeIfAbsent(fields[0], name -> connect(args, fields[1]));
            results.add(producer.send(new ProducerRecord<>("orders", Integer.valueOf(fields[2]), fields[0], fields[3])));
        }
        for (var result : results) {
            result.get();
        }
        producers.values().forEach(KafkaProducer::close);
    }

    static KafkaProducer<String, String> connect(String[] args, String timeoutMillis) {
        var login = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"dev\" password=\"" + args[2] + "\";";
        var config = Map.<String, Object>of(
            "bootstrap.servers", args[0], "enable.idempotence", true, "request.timeout.ms", timeoutMillis, "delivery.timeout.ms", 300000,
            "security.protocol", "SASL_SSL", "ssl.truststore.type", "PEM", "ssl.truststore.location", args[1],
            "sasl.mechanism", "PLAIN", "sasl.jaas.config", login);
        return new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    }
}
