// Produces 7 records and waits for the end of input: Telemetry BOOTSTRAP TOPIC. Prints its client instance ID.

import java.time.Duration;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

public class Telemetry {
    public static void main(String[] arguments) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0], "client.id", "java-app");
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (int n = 0; n < 7; n++) producer.send(new ProducerRecord<>(arguments[1], "" + n)).get();
            System.out.println(producer.clientInstanceId(Duration.ofSeconds(60)));
            System.in.readAllBytes();
        }
    }
}
