// Produces 100 records with every compression codec to partition 0 of each topic, and consumes them: Codecs BOOTSTRAP
// TOPIC... Exits with 1 and the reason if a record differs.

import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Codecs {
    public static void main(String[] arguments) throws Exception {
        var topics = List.of(arguments).subList(1, arguments.length);
        List<ProducerRecord<String, String>> written = new ArrayList<>();
        for (String codec : List.of("none", "gzip", "snappy", "lz4", "zstd")) {
            Map<String, Object> settings = Map.of(
                "bootstrap.servers", arguments[0], "compression.type", codec, "linger.ms", 10);
            try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
                for (String topic : topics) {
                    for (int n = 0; n < 100; n++) {
                        written.add(record(topic, codec, n));
                        producer.send(written.get(written.size() - 1));
                    }
                }
            }
        }
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0]);
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            for (String topic : topics) {
                compare(written.stream().filter(it -> it.topic().equals(topic)).toList(), read(consumer, topic));
            }
        }
    }

    private static ProducerRecord<String, String> record(String topic, String codec, int n) {
        String key = n % 7 == 0 ? null : "key-" + n, value = n % 11 == 0 ? null : (codec + n).repeat(n);
        var record = new ProducerRecord<>(topic, 0, 1000L + n * 37 % 100, key, value);
        record.headers().add("codec", codec.getBytes(StandardCharsets.UTF_8)).add("null", null);
        return record;
    }

    private static List<ConsumerRecord<String, String>> read(
        KafkaConsumer<String, String> consumer, String topic
    ) {
        var partition = new TopicPartition(topic, 0);
        consumer.assign(List.of(partition));
        consumer.seekToBeginning(List.of(partition));
        long end = consumer.endOffsets(List.of(partition)).get(partition);
        List<ConsumerRecord<String, String>> found = new ArrayList<>();
        while (consumer.position(partition) < end) consumer.poll(Duration.ofSeconds(1)).forEach(found::add);
        return found;
    }

    private static void compare(
        List<ProducerRecord<String, String>> written, List<ConsumerRecord<String, String>> read
    ) {
        Main.expect(read.size() == written.size(), read.size() + " of " + written.size() + " are read");
        for (int n = 0; n < read.size(); n++) {
            var found = read.get(n);
            var again = new ProducerRecord<>(
                found.topic(), found.partition(), found.timestamp(), found.key(), found.value(), found.headers());
            Main.expect(found.offset() == n && again.equals(written.get(n)), found + " is " + written.get(n));
        }
    }
}
