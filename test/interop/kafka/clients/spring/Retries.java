import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.annotation.BackOff;
import org.springframework.kafka.annotation.DltHandler;
import org.springframework.kafka.annotation.EnableKafka;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.annotation.RetryableTopic;
import org.springframework.kafka.config.ConcurrentKafkaListenerContainerFactory;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaAdmin;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.retrytopic.RetryTopicHeaders;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

/** Handles records with retry and dead-letter topics. spring_test.go describes the arguments, input and output. */
@Configuration(proxyBeanMethods = false)
@EnableKafka
public class Retries {
    private static final Map<String, Object> config = new HashMap<>(Map.of("auto.offset.reset", "earliest"));

    public static void main(String[] args) throws Exception {
        for (var arg : args) {
            var setting = arg.split("=", 2);
            config.put(setting[0], setting[1]);
        }
        try (var context = new AnnotationConfigApplicationContext(Retries.class, Listeners.class)) {
            @SuppressWarnings("unchecked")
            KafkaTemplate<String, String> template = context.getBean(KafkaTemplate.class);
            new BufferedReader(new InputStreamReader(System.in)).lines()
                .map(line -> line.split(" ", 3)).forEach(fields -> template.send(fields[0], fields[1], fields[2]));
        }
    }

    @Bean
    KafkaAdmin kafkaAdmin() {
        return new KafkaAdmin(config);
    }

    @Bean
    KafkaTemplate<String, String> kafkaTemplate() {
        return new KafkaTemplate<>(new DefaultKafkaProducerFactory<>(config, new StringSerializer(), new StringSerializer()));
    }

    @Bean
    ConcurrentKafkaListenerContainerFactory<String, String> kafkaListenerContainerFactory() {
        var factory = new ConcurrentKafkaListenerContainerFactory<String, String>();
        factory.setConsumerFactory(new DefaultKafkaConsumerFactory<>(config, new StringDeserializer(), new StringDeserializer()));
        return factory;
    }

    @Bean
    ThreadPoolTaskScheduler taskScheduler() {
        return new ThreadPoolTaskScheduler();
    }

    public static class Listeners {
        @RetryableTopic(attempts = "3", numPartitions = "3")
        @KafkaListener(topics = "orders", groupId = "orders")
        public void order(ConsumerRecord<String, String> record) {
            handle(record);
        }

        @RetryableTopic(attempts = "25", backOff = @BackOff(delay = 100))
        @KafkaListener(topics = "payments", groupId = "payments")
        public void payment(ConsumerRecord<String, String> record) {
            handle(record);
        }

        private void handle(ConsumerRecord<String, String> record) {
            var header = record.headers().lastHeader(RetryTopicHeaders.DEFAULT_HEADER_ATTEMPTS);
            var attempt = header == null ? 1 : ByteBuffer.wrap(header.value()).getInt();
            if (attempt <= Integer.parseInt(record.value().split(" ")[0])) {
                System.out.println(record.key() + " failed-" + attempt);
                throw new IllegalArgumentException("cannot handle " + record.value());
            }
            System.out.println(record.key() + " handled");
        }

        @DltHandler
        public void deadLetter(ConsumerRecord<String, String> record) {
            var headers = record.headers().toArray();
            var bytes = Arrays.stream(headers).mapToInt(h -> h.key().length() + h.value().length).sum();
            System.out.println(record.key() + " dead " + headers.length + " " + bytes);
        }
    }
}
