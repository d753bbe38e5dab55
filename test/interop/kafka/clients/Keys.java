import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.HashMap;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Produces lines of KEY:VALUE with the default partitioner. An empty value is null. The arguments are NAME=VALUE settings. */
public class Keys {
    public static void main(String[] args) throws Exception {
        var config = new HashMap<String, Object>();
        for (var arg : args) {
            var setting = arg.split("=", 2);
            config.put(setting[0], setting[1]);
        }
        var input = new BufferedReader(new InputStreamReader(System.in));
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            for (String line; (line = input.readLine()) != null; ) {
                var fields = line.split(":", 2);
                producer.send(new ProducerRecord<>("orders", fields[0], fields[1].isEmpty() ? null : fields[1])).get();
                System.out.println(line);
            }
        }
    }
}
