// Runs transactions with Kafka's Java client, in the protocol that the cluster's transaction.version selects:
// Transactions BOOTSTRAP TOPIC TARGET.

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.TransactionState;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Transactions {
    private static final int COUNT = 12;
    private static final int RECORDS = 10;

    private final String bootstrap;
    private final String topic;
    private final String target;

    private Transactions(String[] arguments) {
        bootstrap = arguments[0];
        topic = arguments[1];
        target = arguments[2];
    }

    public static void main(String[] arguments) throws Exception {
        var play = new Transactions(arguments);
        List<String> kept = play.commitAndAbort();
        Main.expect(play.read(play.topic, kept.size()).equals(kept), "what was committed is read, and no more");
        play.transform(kept.size());
        Main.expect(play.read(play.target, kept.size()).equals(kept), "each record is copied once");
        play.fence();
    }

    private KafkaProducer<String, String> producer() {
        var text = new StringSerializer();
        var producer = new KafkaProducer<>(
            Map.<String, Object>of("bootstrap.servers", bootstrap, "transactional.id", topic), text, text);
        producer.initTransactions();
        return producer;
    }

    private KafkaConsumer<String, String> consumer(String group) {
        var text = new StringDeserializer();
        return new KafkaConsumer<>(Map.<String, Object>of(
            "bootstrap.servers", bootstrap, "group.id", group, "isolation.level", "read_committed",
            "auto.offset.reset", "earliest", "enable.auto.commit", false), text, text);
    }

    private List<String> commitAndAbort() {
        List<String> kept = new ArrayList<>();
        try (var producer = producer()) {
            for (int turn = 0; turn < COUNT; turn++) {
                producer.beginTransaction();
                for (int n = 0; n < RECORDS; n++) {
                    String value = turn + "-" + n;
                    producer.send(new ProducerRecord<>(topic, "k" + n, value));
                    if (turn % 3 != 2) kept.add(value);
                }
                if (turn % 3 != 2) producer.commitTransaction();
                else producer.abortTransaction();
            }
        }
        Collections.sort(kept);
        return kept;
    }

    /** Waits for `count` values, and returns all available values in order. */
    private List<String> read(String topic, int count) {
        List<String> found = new ArrayList<>();
        try (var consumer = consumer("reader-of-" + topic)) {
            List<TopicPartition> partitions = consumer.partitionsFor(topic).stream()
                .map(partition -> new TopicPartition(topic, partition.partition())).toList();
            consumer.assign(partitions);
            consumer.seekToBeginning(partitions);
            long deadline = System.nanoTime() + Duration.ofSeconds(30).toNanos();
            while (found.size() < count && System.nanoTime() < deadline) {
                for (var record : consumer.poll(Duration.ofMillis(200))) found.add(record.value());
            }
        }
        Collections.sort(found);
        return found;
    }

    /** Copies `count` records, with the offsets in the same transaction. */
    private void transform(int count) {
        try (var producer = producer(); var consumer = consumer("copies-of-" + topic)) {
            consumer.subscribe(List.of(topic));
            for (int done = 0; done < count;) {
                var records = consumer.poll(Duration.ofMillis(500));
                if (records.isEmpty()) continue;
                producer.beginTransaction();
                Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
                for (var record : records) {
                    producer.send(new ProducerRecord<>(target, record.key(), record.value()));
                    offsets.put(
                        new TopicPartition(record.topic(), record.partition()),
                        new OffsetAndMetadata(record.offset() + 1));
                }
                producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
                producer.commitTransaction();
                done += records.count();
            }
        }
    }

    private void fence() throws Exception {
        try (var first = producer(); var admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
            first.beginTransaction();
            first.send(new ProducerRecord<>(topic, "k", "zombie")).get();
            var state = admin.describeTransactions(List.of(topic)).all().get().get(topic);
            Main.expect(state.state() == TransactionState.ONGOING, state);
            admin.fenceProducers(List.of(topic)).all().get();
            try {
                first.commitTransaction();
                Main.expect(false, "a zombie commits");
            } catch (ProducerFencedException expected) {
                var listed = admin.listTransactions().all().get();
                Main.expect(listed.stream().anyMatch(one -> one.transactionalId().equals(topic)), listed);
            }
        }
    }
}
