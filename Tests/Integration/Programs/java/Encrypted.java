// Produces and consumes large records with the client properties in a file: Encrypted FILE BOOTSTRAP TOPIC. Prints
// "read COUNT", or "refused REASON" if authentication fails.

import java.io.FileInputStream;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.SslAuthenticationException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class Encrypted {
    private static final int COUNT = 40;
    private static final int SIZE = 300_000;

    public static void main(String[] arguments) throws Exception {
        var settings = new Properties();
        try (var file = new FileInputStream(arguments[0])) {
            settings.load(file);
        }
        settings.put("bootstrap.servers", arguments[1]);
        settings.put("max.block.ms", "20000");
        String topic = arguments[2];
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            for (int n = 0; n < COUNT; n++) {
                var value = new byte[SIZE];
                value[n] = (byte) n;
                producer.send(new ProducerRecord<>(topic, 0, null, value)).get();
            }
        } catch (SslAuthenticationException | ExecutionException refused) {
            if (!(refused instanceof SslAuthenticationException)
                && !(refused.getCause() instanceof SslAuthenticationException)) throw refused;
            System.out.println("refused " + refused.getMessage());
            return;
        }
        int read = 0;
        settings.put("max.partition.fetch.bytes", "20000000");
        try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            var partition = new TopicPartition(topic, 0);
            consumer.assign(List.of(partition));
            consumer.seekToBeginning(List.of(partition));
            while (read < COUNT) {
                for (var record : consumer.poll(Duration.ofSeconds(20))) {
                    Main.expect(record.value().length == SIZE && record.value()[read] == read, "records are whole");
                    read++;
                }
            }
        }
        System.out.println("read " + read);
    }
}
