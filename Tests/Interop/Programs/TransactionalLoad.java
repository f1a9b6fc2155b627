import java.io.FileReader;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * A transactional producer. Unlike librdkafka, the Java client uses version 2 of the transaction protocol (KIP-890).
 *
 * <p>Arguments: BOOTSTRAP PROPERTIES TOPIC PARTITIONS. Transaction n writes n to each partition and commits the offset
 * n for the group TOPIC. Every fourth transaction is aborted. The program prints "committed n" or "aborted n". It exits
 * with status 0 when a byte arrives on standard input, and with an exception after a fatal error.
 */
@SuppressWarnings("removal")
public class TransactionalLoad {
    public static void main(String[] arguments) throws Exception {
        var settings = new Properties();
        try (var file = new FileReader(arguments[1])) {
            settings.load(file);
        }
        settings.put("bootstrap.servers", arguments[0]);
        settings.put("transactional.id", arguments[2]);
        settings.put("transaction.timeout.ms", "300000");
        settings.put("delivery.timeout.ms", "300000");
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            retry(producer::initTransactions);
            for (int number = 0; System.in.available() == 0; number++) {
                boolean committed = transact(producer, arguments[2], Integer.parseInt(arguments[3]), number);
                System.out.println((committed ? "committed " : "aborted ") + number);
                Thread.sleep(200);
            }
        }
    }

    private static boolean transact(KafkaProducer<String, String> producer, String topic, int partitions, int number)
        throws InterruptedException {
        producer.beginTransaction();
        try {
            for (int partition = 0; partition < partitions; partition++) {
                producer.send(new ProducerRecord<>(topic, partition, null, Integer.toString(number))).get();
            }
            var offsets = Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(number));
            retry(() -> producer.sendOffsetsToTransaction(offsets, new ConsumerGroupMetadata(topic)));
            if (number % 4 != 3) {
                retry(producer::commitTransaction);
                return true;
            }
        } catch (KafkaException | ExecutionException error) {
            // If the error is fatal, abortTransaction throws as well.
            error.printStackTrace();
        }
        retry(producer::abortTransaction);
        return false;
    }

    /** Repeats a call that timed out, as the producer's contract requires, for at most five attempts. */
    private static void retry(Runnable call) {
        for (int attempt = 1; ; attempt++) {
            try {
                call.run();
                return;
            } catch (TimeoutException error) {
                if (attempt == 5) {
                    throw error;
                }
            }
        }
    }
}
