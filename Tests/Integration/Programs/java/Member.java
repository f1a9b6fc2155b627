// The Java counterpart of group_member.py: Member BOOTSTRAP GROUP TOPIC PROTOCOL SESSION [INSTANCE]. Prints "PARTITION
// OFFSET" for each record before it commits. On SIGTERM, it leaves the group and exits.

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

public class Member {
    private static final String HEARTBEAT = "300";
    private static volatile boolean isEnding = false;

    public static void main(String[] arguments) {
        Map<String, Object> settings = new HashMap<>(Map.of(
            "bootstrap.servers", arguments[0], "group.id", arguments[1], "auto.offset.reset", "earliest",
            "enable.auto.commit", false, "group.protocol", arguments[3]));
        if (arguments[3].equals("classic")) {
            settings.putAll(Map.of("session.timeout.ms", arguments[4], "heartbeat.interval.ms", HEARTBEAT));
        }
        if (arguments.length > 5) settings.put("group.instance.id", arguments[5]);

        var hasLeft = new CountDownLatch(1);
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            isEnding = true;
            try {
                hasLeft.await();
            } catch (InterruptedException error) {
                throw new IllegalStateException(error);
            }
        }));
        var bytes = new ByteArrayDeserializer();
        try (var consumer = new KafkaConsumer<>(settings, bytes, bytes)) {
            consumer.subscribe(List.of(arguments[2]));
            while (!isEnding) read(consumer);
        } finally {
            hasLeft.countDown();
        }
    }

    private static void read(KafkaConsumer<byte[], byte[]> consumer) {
        var lines = new StringBuilder();
        for (var record : consumer.poll(Duration.ofMillis(200))) {
            lines.append(record.partition()).append(' ').append(record.offset()).append('\n');
        }
        if (lines.isEmpty()) return;
        System.out.print(lines);
        System.out.flush();
        try {
            consumer.commitSync(Duration.ofSeconds(5));
        } catch (CommitFailedException | RebalanceInProgressException | TimeoutException error) {
            // The new owner of the partitions consumes these records again.
            System.err.println(error);
        }
    }
}
