// Runs a share consumer scenario: ShareConsumers SCENARIO BOOTSTRAP TOPIC GROUP [COUNT]. The topic must have one
// partition, and the group must start at the earliest offset. Exits with 1 and the reason if a check fails.

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.InvalidRecordStateException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class ShareConsumers {
    private static final Duration TIMEOUT = Duration.ofSeconds(60);

    private final String bootstrap;
    private final String topic;
    private final String group;

    private ShareConsumers(String[] arguments) {
        bootstrap = arguments[1];
        topic = arguments[2];
        group = arguments[3];
    }

    public static void main(String[] arguments) throws Exception {
        var play = new ShareConsumers(arguments);
        switch (arguments[0]) {
            case "implicit" -> play.implicitly();
            case "explicit" -> play.explicitly();
            case "late" -> play.late();
            case "two" -> play.two();
            case "limit" -> play.limit();
            case "committed" -> play.committed();
            case "poison" -> play.poison();
            case "work" -> play.work(Integer.parseInt(arguments[4]));
            default -> throw new IllegalArgumentException(arguments[0]);
        }
    }

    private KafkaShareConsumer<String, String> member(Object... settings) {
        Map<String, Object> all = new HashMap<>(Map.of("bootstrap.servers", bootstrap, "group.id", group));
        for (int n = 0; n < settings.length; n += 2) all.put((String) settings[n], settings[n + 1]);
        var member = new KafkaShareConsumer<>(all, new StringDeserializer(), new StringDeserializer());
        member.subscribe(List.of(topic));
        return member;
    }

    private KafkaShareConsumer<String, String> explicit(Object... settings) {
        var all = new ArrayList<>(List.of(settings));
        all.addAll(List.of("share.acknowledgement.mode", "explicit"));
        return member(all.toArray());
    }

    private void write(int from, int count) {
        // One member acquires a whole batch.
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "batch.size", 500);
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (int n = from; n < from + count; n++) producer.send(new ProducerRecord<>(topic, "" + n));
        }
    }

    /** Returns the records of the member's next non-empty poll. */
    private static List<ConsumerRecord<String, String>> next(KafkaShareConsumer<String, String> member) {
        long limit = System.nanoTime() + TIMEOUT.toNanos();
        while (System.nanoTime() < limit) {
            List<ConsumerRecord<String, String>> found = new ArrayList<>();
            member.poll(Duration.ofMillis(200)).forEach(found::add);
            if (!found.isEmpty()) return found;
        }
        throw new IllegalStateException("no record in time");
    }

    private static void expectNothing(KafkaShareConsumer<String, String> member) {
        for (int n = 0; n < 5; n++) Main.expect(member.poll(Duration.ofMillis(200)).isEmpty(), "nothing is left");
    }

    private static String values(List<ConsumerRecord<String, String>> records) {
        return String.join(" ", records.stream().map(it -> it.value() + "x" + it.deliveryCount().orElse((short) 0)).toList());
    }

    private static void committed(KafkaShareConsumer<String, String> member) {
        member.commitSync().forEach((place, failure) -> Main.expect(failure.isEmpty(), place + " " + failure));
    }

    /** Acknowledges each record as its value says, until none is redelivered. Needs a delivery limit of 2. */
    private void poison() {
        try (var member = explicit()) {
            for (boolean isDone = false; !isDone; committed(member)) {
                boolean hasReleased = false;
                for (var record : next(member)) {
                    var type = record.value().startsWith("reject") ? AcknowledgeType.REJECT
                        : record.value().startsWith("release") ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT;
                    member.acknowledge(record, type);
                    hasReleased |= type == AcknowledgeType.RELEASE && record.deliveryCount().get() < 2;
                }
                isDone = !hasReleased;
            }
        }
    }

    private void implicitly() {
        write(0, 100);
        try (var member = member("max.poll.records", 10)) {
            for (int n = 0; n < 100;) {
                for (var record : next(member)) {
                    Main.expect(record.value().equals("" + n++), "in order " + record);
                    Main.expect(record.deliveryCount().get() == 1, "delivered once " + record);
                }
            }
            committed(member);
            expectNothing(member);
        }
        write(100, 1);
        try (var member = member()) {
            Main.expect(values(next(member)).equals("100x1"), "goes on where the last member was");
        }
    }

    private void explicitly() {
        write(0, 5);
        try (var member = explicit()) {
            var given = next(member);
            Main.expect(values(given).equals("0x1 1x1 2x1 3x1 4x1"), values(given));
            member.acknowledge(given.get(0), AcknowledgeType.ACCEPT);
            member.acknowledge(given.get(1), AcknowledgeType.RELEASE);
            member.acknowledge(given.get(2), AcknowledgeType.REJECT);
            member.acknowledge(given.get(3), AcknowledgeType.RENEW);
            member.acknowledge(given.get(4), AcknowledgeType.RELEASE);
            committed(member);
            // The client returns renewed records again from its own buffer.
            Map<String, Short> again = new HashMap<>();
            while (again.size() < 3) {
                for (var record : next(member)) {
                    again.put(record.value(), record.deliveryCount().get());
                    member.acknowledge(record);
                }
                committed(member);
            }
            Main.expect(again.equals(Map.of("1", (short) 2, "3", (short) 1, "4", (short) 2)), again);
            expectNothing(member);
        }
    }

    /** The group's acquisition locks expire after two seconds. */
    private void late() {
        write(0, 3);
        try (var slow = explicit(); var quick = explicit()) {
            var held = next(slow);
            Main.expect(values(held).equals("0x1 1x1 2x1"), values(held));
            Main.expect(slow.acquisitionLockTimeoutMs().get() == 2000, slow.acquisitionLockTimeoutMs());
            var taken = next(quick);
            Main.expect(values(taken).equals("0x2 1x2 2x2"), values(taken));
            held.forEach(slow::acknowledge);
            var failure = slow.commitSync().values().iterator().next();
            Main.expect(failure.get() instanceof InvalidRecordStateException, failure);
            taken.forEach(quick::acknowledge);
            committed(quick);
        }
    }

    private void two() throws Exception {
        write(0, 1000);
        try (var one = member("max.poll.records", 50); var other = member("max.poll.records", 50)) {
            Set<String> found = ConcurrentHashMap.newKeySet();
            int[] counts = new int[2];
            long limit = System.nanoTime() + TIMEOUT.toNanos();
            while (found.size() < 1000) {
                Main.expect(System.nanoTime() < limit, found.size() + " records are all in time");
                for (var record : one.poll(Duration.ofMillis(100))) {
                    Main.expect(found.add(record.value()), "nobody else has had " + record);
                    counts[0]++;
                }
                for (var record : other.poll(Duration.ofMillis(100))) {
                    Main.expect(found.add(record.value()), "nobody else has had " + record);
                    counts[1]++;
                }
            }
            Main.expect(counts[0] > 100 && counts[1] > 100, "both have a share: " + counts[0] + ", " + counts[1]);
        }
    }

    /**
     * Releases records 0 to 6 on every delivery, and accepts the other records. The group's delivery count limit is 2.
     *
     * <p>If a ShareFetch response arrives just as a poll begins, the Java client sends one additional ShareFetch
     * request. That request can acquire records 7 to 13 before the application has released any record.
     */
    private void limit() {
        write(0, 20);
        String first = "0x1 1x1 2x1 3x1 4x1 5x1 6x1";
        String redelivered = "0x2 1x2 2x2 3x2 4x2 5x2 6x2";
        String middle = "7x1 8x1 9x1 10x1 11x1 12x1 13x1";
        String last = "14x1 15x1 16x1 17x1 18x1 19x1";
        try (var member = explicit("max.poll.records", 7, "share.acquire.mode", "record_limit")) {
            List<String> polls = new ArrayList<>();
            while (polls.size() < 4) {
                var records = next(member);
                polls.add(values(records));
                for (var record : records) {
                    member.acknowledge(record, record.offset() < 7 ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT);
                }
                committed(member);
            }
            Main.expect(
                polls.equals(List.of(first, redelivered, middle, last))
                    || polls.equals(List.of(first, middle, redelivered, last)),
                "each poll has at most 7 records, and the released records are delivered twice: " + polls);
            expectNothing(member);
        }
    }

    /** The group's isolation level is read_committed. */
    private void committed() throws Exception {
        var text = new StringSerializer();
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "transactional.id", topic);
        try (var producer = new KafkaProducer<>(settings, text, text)) {
            producer.initTransactions();
            for (int n = 0; n < 6; n++) {
                producer.beginTransaction();
                producer.send(new ProducerRecord<>(topic, "" + n));
                if (n % 2 == 0) producer.commitTransaction();
                else producer.abortTransaction();
            }
        }
        try (var member = member()) {
            List<String> found = new ArrayList<>();
            while (found.size() < 3) next(member).forEach(it -> found.add(it.value()));
            Main.expect(found.equals(List.of("0", "2", "4")), found);
            committed(member);
            expectNothing(member);
        }
    }

    /**
     * Three members consume until the group has seen `count` values and has no lag. Prints READY at the first record.
     * If the leader dies, an acknowledgement may be reported as failed, and unacknowledged records are redelivered.
     */
    private void work(int count) throws Exception {
        Set<String> seen = ConcurrentHashMap.newKeySet();
        var isDone = new AtomicBoolean();
        List<Future<?>> members = new ArrayList<>();
        var threads = Executors.newFixedThreadPool(3);
        for (int n = 0; n < 3; n++) members.add(threads.submit(() -> process(seen, isDone)));
        threads.shutdown();
        long limit = System.nanoTime() + Duration.ofSeconds(150).toNanos();
        boolean isTold = false;
        try (var admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
            while (seen.size() < count || lag(admin) != 0) {
                Main.expect(System.nanoTime() < limit, seen.size() + " of " + count + " are seen, lag " + lag(admin));
                for (var member : members) if (member.isDone()) member.get();
                if (!isTold && !seen.isEmpty()) {
                    System.out.println("READY");
                    isTold = true;
                }
                Thread.sleep(20);
            }
        } finally {
            isDone.set(true);
        }
        for (var member : members) member.get();
    }

    private long lag(Admin admin) throws Exception {
        var found = admin.listShareGroupOffsets(Map.of(group, new ListShareGroupOffsetsSpec()))
            .partitionsToOffsetInfo(group).get().get(new TopicPartition(topic, 0));
        return found == null ? -1 : found.lag().orElse(-1L);
    }

    private void process(Set<String> seen, AtomicBoolean isDone) {
        try (var member = explicit("max.poll.records", 20)) {
            while (!isDone.get()) {
                for (var record : member.poll(Duration.ofMillis(100))) {
                    seen.add(record.value());
                    member.acknowledge(record);
                }
            }
        }
    }
}
