// A streams group member (KIP-1071) built from the client classes that Kafka Streams uses. It counts words:
//
//   0: input ──► GROUP-words-repartition      1: GROUP-words-repartition, table ──► GROUP-counts-changelog
//
// StreamsMember BOOTSTRAP GROUP INPUT TABLE PROCESS [exactly_once]. Prints a line for each change of its tasks or of
// the group status, and for each counted word. A line on standard input requests the shutdown of the application. The
// member leaves the group when standard input closes.

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.Collectors;
import org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.kafka.clients.consumer.internals.AsyncKafkaConsumer;
import org.apache.kafka.clients.consumer.internals.StreamsRebalanceData;
import org.apache.kafka.clients.consumer.internals.StreamsRebalanceData.Assignment;
import org.apache.kafka.clients.consumer.internals.StreamsRebalanceData.HostInfo;
import org.apache.kafka.clients.consumer.internals.StreamsRebalanceData.Subtopology;
import org.apache.kafka.clients.consumer.internals.StreamsRebalanceData.TaskId;
import org.apache.kafka.clients.consumer.internals.StreamsRebalanceData.TopicInfo;
import org.apache.kafka.clients.consumer.internals.StreamsRebalanceListener;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class StreamsMember implements StreamsRebalanceListener {
    private final StreamsRebalanceData data;

    private StreamsMember(StreamsRebalanceData data) {
        this.data = data;
    }

    private static synchronized void say(String line) {
        System.out.println(line);
    }

    private static String list(Set<TaskId> tasks) {
        return tasks.stream().sorted().map(it -> it.subtopologyId() + "_" + it.partitionId())
            .collect(Collectors.joining(","));
    }

    @Override
    public void onTasksRevoked(Set<TaskId> tasks) {
        say("REVOKED " + list(tasks));
    }

    @Override
    public void onTasksAssigned(Assignment tasks) {
        data.setReconciledAssignment(tasks);
        say("ASSIGNED active=" + list(tasks.activeTasks()) + " standby=" + list(tasks.standbyTasks())
            + " warmup=" + list(tasks.warmupTasks()) + " ready=" + tasks.isGroupReady());
    }

    @Override
    public void onAllTasksLost() {
        data.setReconciledAssignment(Assignment.EMPTY);
        say("LOST");
    }

    /** The endpoint for interactive queries. */
    private static String hosts(StreamsRebalanceData data) {
        return data.partitionsByHost().entrySet().stream()
            .map(it -> it.getKey().host() + "=" + it.getValue().activePartitions().size() + "+"
                + it.getValue().standbyPartitions().size())
            .sorted().collect(Collectors.joining(" "));
    }

    /** The application's topology, in the form that Kafka Streams sends. */
    private static Map<String, Subtopology> topology(String input, String table, String words, String counts) {
        // The broker derives the partition count from the co-partitioned topic.
        var repartition = new TopicInfo(Optional.empty(), Optional.empty(), Map.of("cleanup.policy", "delete"));
        var changelog = new TopicInfo(Optional.empty(), Optional.empty(), Map.of("cleanup.policy", "compact"));
        return Map.of(
            "0", new Subtopology(Set.of(input), Set.of(words), Map.of(), Map.of(), List.of()),
            "1", new Subtopology(
                Set.of(table), Set.of(), Map.of(words, repartition), Map.of(counts, changelog),
                List.of(Set.of(table, words))));
    }

    public static void main(String[] arguments) throws Exception {
        String bootstrap = arguments[0], group = arguments[1], input = arguments[2], table = arguments[3];
        String words = group + "-words-repartition", counts = group + "-counts-changelog";
        var data = new StreamsRebalanceData(
            UUID.nameUUIDFromBytes(arguments[4].getBytes()), Optional.of(new HostInfo(arguments[4], 1)), Optional.empty(),
            topology(input, table, words, counts), Map.of("zone", arguments[4]));
        var isOver = new AtomicBoolean();
        var watch = new Thread(() -> {
            try (var lines = new BufferedReader(new InputStreamReader(System.in))) {
                while (lines.readLine() != null) data.requestShutdown();
            } catch (IOException error) {
                say("INPUT " + error);
            }
            isOver.set(true);
        });
        watch.setDaemon(true);
        watch.start();
        // As in Kafka Streams, metadata requests must not auto-create the application's internal topics.
        boolean isExact = arguments.length > 5;
        Map<String, Object> reading = Map.of(
            "bootstrap.servers", bootstrap, "group.id", group, "client.id", arguments[4],
            "group.protocol", "consumer", "auto.offset.reset", "earliest", "enable.auto.commit", false,
            "allow.auto.create.topics", false, "isolation.level", isExact ? "read_committed" : "read_uncommitted",
            "key.deserializer", StringDeserializer.class, "value.deserializer", StringDeserializer.class);
        Map<String, Object> writing = isExact
            ? Map.of("bootstrap.servers", bootstrap, "transactional.id", group + "-" + arguments[4],
                "transaction.timeout.ms", 5000)
            : Map.of("bootstrap.servers", bootstrap);
        Map<String, Integer> seen = new HashMap<>();
        String status = "", hosts = "";
        try (var producer = new KafkaProducer<>(writing, new StringSerializer(), new StringSerializer());
             var consumer = new AsyncKafkaConsumer<String, String>(
                 new ConsumerConfig(reading), null, null, Optional.of(data))) {
            consumer.subscribe(Set.of(input, table, words), new StreamsMember(data));
            if (isExact) producer.initTransactions();
            while (!isOver.get()) {
                var records = consumer.poll(Duration.ofMillis(100));
                String told = data.statuses().stream().map(it -> it.statusCode() + " " + it.statusDetail())
                    .collect(Collectors.joining(", "));
                if (!told.equals(status)) say("STATUS " + told);
                status = told;
                told = hosts(data);
                if (!told.equals(hosts)) say("HOSTS " + told);
                hosts = told;
                if (isExact && !records.isEmpty()) producer.beginTransaction();
                for (var record : records) {
                    String word = record.value();
                    if (record.topic().equals(input)) producer.send(new ProducerRecord<>(words, word, word));
                    if (!record.topic().equals(words)) continue;
                    int count = seen.merge(word, 1, Integer::sum);
                    producer.send(new ProducerRecord<>(counts, record.partition(), word, "" + count));
                    say("COUNTED " + word);
                }
                producer.flush();
                if (records.isEmpty()) continue;
                if (isExact) {
                    producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
                    producer.commitTransaction();
                } else {
                    consumer.commitSync();
                }
            }
        }
        say("LEFT");
    }
}
