// Checks a share group's start offsets: ShareOffsets BOOTSTRAP TOPIC GROUP. The topic must have three partitions, and
// the group share.auto.offset.reset=earliest. Exits with 1 and the reason on missing or duplicate records.

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class ShareOffsets {
    private static final int RECORDS = 300;

    public static void main(String[] arguments) throws Exception {
        String topic = arguments[1], group = arguments[2];
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0], "group.id", group);
        try (var producer = new KafkaProducer<>(
                Map.<String, Object>of("bootstrap.servers", arguments[0]), new StringSerializer(), new StringSerializer())) {
            for (int n = 0; n < RECORDS; n++) producer.send(new ProducerRecord<>(topic, n % 3, null, "" + n));
        }
        try (var admin = Admin.create(Map.of("bootstrap.servers", arguments[0]))) {
            readsFrom(0, settings, topic);
            expectLag(0, admin, group);
            Map<TopicPartition, Long> back = new HashMap<>();
            for (int partition = 0; partition < 3; partition++) back.put(new TopicPartition(topic, partition), 50L);
            admin.alterShareGroupOffsets(group, back).all().get();
            expectLag(RECORDS / 3 - 50, admin, group);
            readsFrom(50, settings, topic);
            // After its offsets are deleted, or the group is deleted and recreated, it starts from the beginning.
            admin.deleteShareGroupOffsets(group, Set.of(topic)).all().get();
            readsFrom(0, settings, topic);
            admin.deleteShareGroups(List.of(group)).all().get();
            readsFrom(0, settings, topic);
        }
    }

    private static void readsFrom(int offset, Map<String, Object> settings, String topic) {
        var seen = new TreeSet<String>();
        try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            long limit = System.nanoTime() + Duration.ofSeconds(30).toNanos();
            while (seen.size() < RECORDS - 3 * offset) {
                Main.expect(System.nanoTime() < limit, "only " + seen.size() + " records came from " + offset + " on");
                for (var record : consumer.poll(Duration.ofMillis(200))) {
                    Main.expect(record.offset() >= offset, record);
                    Main.expect(seen.add(record.value()), record);
                }
            }
            consumer.commitSync();
        }
    }

    private static void expectLag(long lag, Admin admin, String group) throws Exception {
        var found = admin.listShareGroupOffsets(Map.of(group, new ListShareGroupOffsetsSpec()))
            .partitionsToOffsetInfo(group).get();
        Main.expect(found.size() == 3 && found.values().stream().allMatch(it -> it.lag().orElse(-1L) == lag), found);
    }
}
