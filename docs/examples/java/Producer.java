// Produces each KEY:VALUE line of standard input and prints its offset: Producer BOOTSTRAP TOPIC.

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

public class Producer {
    public static void main(String[] arguments) throws IOException {
        if (arguments.length != 2) {
            System.err.println("usage: Producer BOOTSTRAP TOPIC");
            System.exit(2);
        }
        // The producer is idempotent with acks=all by default, so retries cause no duplicates or reordering.
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0]);
        var failures = new AtomicInteger();
        var lines = new BufferedReader(new InputStreamReader(System.in));
        // Closing waits until every record is acknowledged or has failed.
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (String line; (line = lines.readLine()) != null;) {
                String[] parts = line.split(":", 2);
                if (parts.length != 2) throw new IllegalArgumentException("not KEY:VALUE: " + line);
                // Waits while the buffer is full.
                producer.send(new ProducerRecord<>(arguments[1], parts[0], parts[1]), (where, error) -> {
                    if (error == null) {
                        System.out.printf(
                            "%d\t%d\t%s\t%s%n", where.partition(), where.offset(), parts[0], parts[1]);
                    } else {
                        failures.incrementAndGet();
                        System.err.println(parts[0] + " is not written: " + error);
                    }
                });
            }
        }
        if (failures.get() > 0) System.exit(1);
    }
}
