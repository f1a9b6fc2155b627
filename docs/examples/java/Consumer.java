// Consumes a topic as a member of a group: Consumer BOOTSTRAP GROUP TOPIC [COUNT]. Exits after COUNT records, or on
// Ctrl-C or SIGTERM. It leaves the group first, so its partitions are reassigned immediately.

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

public class Consumer {
    private static volatile boolean isStopping = false;

    public static void main(String[] arguments) {
        if (arguments.length < 3) {
            System.err.println("usage: Consumer BOOTSTRAP GROUP TOPIC [COUNT]");
            System.exit(2);
        }
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", arguments[0], "group.id", arguments[1], "auto.offset.reset", "earliest",
            // The broker assigns the partitions, and members keep consuming during a rebalance (KIP-848).
            "group.protocol", "consumer",
            // Offsets are committed manually below, after the records have been processed.
            "enable.auto.commit", false);
        long left = arguments.length > 3 ? Long.parseLong(arguments[3]) : Long.MAX_VALUE;

        // The process waits until the consumer has left its group.
        var hasLeft = new CountDownLatch(1);
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            isStopping = true;
            try {
                hasLeft.await();
            } catch (InterruptedException hurried) {
                Thread.currentThread().interrupt();
            }
        }));
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(arguments[2]));
            while (left > 0 && !isStopping) left -= work(consumer, left);
        } finally {
            hasLeft.countDown();
        }
    }

    /** Polls and processes at most `left` records, and returns their number. */
    private static long work(KafkaConsumer<String, String> consumer, long left) {
        var done = new HashMap<TopicPartition, OffsetAndMetadata>();
        long count = 0;
        for (var record : consumer.poll(Duration.ofMillis(200))) {
            if (count == left) break;
            // Process the record here.
            System.out.printf(
                "%d\t%d\t%s\t%s%n", record.partition(), record.offset(), record.key(), record.value());
            done.put(
                new TopicPartition(record.topic(), record.partition()),
                new OffsetAndMetadata(record.offset() + 1));
            count++;
        }
        try {
            if (count > 0) consumer.commitSync(done);
        } catch (CommitFailedException error) {
            System.err.println(error); // the partition was reassigned, and its new owner reads the records again
        }
        return count;
    }
}
