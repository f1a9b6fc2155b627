// A test client that uses Apache Kafka's Java client: Main produce|consume BOOTSTRAP TOPIC COUNT. Prints "PARTITION
// OFFSET VALUE" for each acknowledged or consumed record. Exits with 1 and the reason if a check fails.

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Main {
    static void expect(boolean isTrue, Object what) {
        if (!isTrue) throw new IllegalStateException("not so: " + what);
    }

    private static void produce(String bootstrap, String topic, int count) throws Exception {
        // All other settings are the client's defaults: idempotence, acks=all and telemetry.
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap);
        List<Future<RecordMetadata>> written = new ArrayList<>();
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (int n = 0; n < count; n++) {
                written.add(producer.send(new ProducerRecord<>(topic, "" + n, "value-" + n)));
                // Spreads the records over several seconds, so that a node can be killed meanwhile.
                if (n % 100 == 0) Thread.sleep(20);
                if (n == 100) show(written.get(0).get(), 0);
            }
        }
        for (int n = count > 100 ? 1 : 0; n < count; n++) show(written.get(n).get(), n);
    }

    private static void show(RecordMetadata where, int n) {
        System.out.println(where.partition() + " " + where.offset() + " value-" + n);
    }

    private static void consume(String bootstrap, String topic, int count) {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap);
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            var all = consumer.partitionsFor(topic).stream()
                .map(it -> new TopicPartition(topic, it.partition())).toList();
            consumer.assign(all);
            consumer.seekToBeginning(all);
            long limit = System.nanoTime() + Duration.ofSeconds(30).toNanos();
            for (int n = 0; n < count;) {
                expect(System.nanoTime() < limit, n + " of " + count + " records are more in 30 s");
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    System.out.println(record.partition() + " " + record.offset() + " " + record.value());
                    n++;
                }
            }
        }
    }

    public static void main(String[] arguments) throws Exception {
        String bootstrap = arguments[1], topic = arguments[2];
        int count = Integer.parseInt(arguments[3]);
        switch (arguments[0]) {
            case "produce" -> produce(bootstrap, topic, count);
            case "consume" -> consume(bootstrap, topic, count);
            default -> throw new IllegalArgumentException(arguments[0]);
        }
    }
}
