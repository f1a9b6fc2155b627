// Authenticates with the given properties, then produces and consumes a record: Login BOOTSTRAP TOPIC NAME=VALUE…
// Prints "done", or the class and message of the exception.

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.AuthenticationException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Login {
    public static void main(String[] arguments) throws Exception {
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", arguments[0]));
        String topic = arguments[1];
        for (int n = 2; n < arguments.length; n++) {
            String[] pair = arguments[n].split("=", 2);
            settings.put(pair[0], pair[1]);
        }
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            producer.send(new ProducerRecord<>(topic, 0, "key", "value")).get();
            // Runs for the requested duration after the first login, so that SASL sessions expire meanwhile.
            long end = System.nanoTime() + Duration.ofSeconds(Long.getLong("seconds", 0)).toNanos();
            while (System.nanoTime() < end) {
                producer.send(new ProducerRecord<>(topic, 0, "key", "value")).get();
            }
        } catch (ExecutionException failure) {
            if (!(failure.getCause() instanceof AuthenticationException)) throw failure;
            System.out.println(failure.getCause().getClass().getSimpleName() + " " + failure.getCause().getMessage());
            return;
        }
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            var partition = new TopicPartition(topic, 0);
            consumer.assign(List.of(partition));
            consumer.seekToBeginning(List.of(partition));
            while (consumer.poll(Duration.ofSeconds(1)).isEmpty()) {}
        }
        System.out.println("done");
    }
}
