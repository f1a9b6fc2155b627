import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ThreadLocalRandom;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaClientSupplier;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;

/**
 * Two exactly-once applications and their input, which a test starts and crashes many times in one JVM.
 *
 * <p>A generator writes transfers to PREFIX-requests without transactions. The bank writes a debit and a credit for
 * each transfer to PREFIX-ledger, and the new balances to the compacted topic PREFIX-balances. A Kafka Streams
 * application counts the ledger's entries of each account, and writes every count to PREFIX-counts.
 *
 * <p>The program reads commands from standard input, and prints "done" after each command: "start BOOTSTRAP PREFIX
 * STATE_DIRECTORY", "pause" and "resume" for the generator, and "crash".
 */
public class FailoverApplications implements KafkaClientSupplier {
    private static final int ACCOUNTS = 8;

    private final String bootstrap;
    private final String prefix;
    /** For each client, the action that makes its calls fail at once. */
    private final List<Runnable> interruptions = new CopyOnWriteArrayList<>();
    private final List<Thread> threads;
    private final KafkaStreams streams;
    private volatile boolean isCrashed;
    /** The number of batches that the generator may still send. The limit keeps a run cheap on a slow machine. */
    private int batchesLeft = 10;
    private final Producer<byte[], byte[]> generator;

    public static void main(String[] arguments) throws Exception {
        var commands = new BufferedReader(new InputStreamReader(System.in));
        FailoverApplications running = null;
        for (String line; (line = commands.readLine()) != null; System.out.println("done")) {
            var words = line.split(" ");
            switch (words[0]) {
                case "start" -> running = new FailoverApplications(words[1], words[2], words[3]);
                case "pause", "resume" -> running.pause(words[0].equals("pause"));
                case "crash" -> running.crash();
                default -> throw new IllegalArgumentException(line);
            }
        }
        Runtime.getRuntime().halt(0);
    }

    private FailoverApplications(String bootstrap, String prefix, String stateDirectory) {
        this.bootstrap = bootstrap;
        this.prefix = prefix;
        generator = getProducer(settings(Map.of("linger.ms", "20")));
        threads = List.of(new Thread(() -> untilCrashed(this::generate)), new Thread(() -> untilCrashed(this::runBank)));
        threads.forEach(Thread::start);
        streams = startCounter(stateDirectory);
    }

    /** Ends all clients without a commit or an abort. The groups keep their members, as they do after kill -9. */
    private void crash() throws InterruptedException {
        isCrashed = true;
        interruptions.forEach(Runnable::run);
        streams.close(Duration.ZERO);
        while (!streams.state().hasCompletedShutdown() || threads.stream().anyMatch(Thread::isAlive)) {
            Thread.sleep(100);
            interruptions.forEach(Runnable::run);
        }
    }

    private synchronized void pause(boolean isPaused) {
        batchesLeft = isPaused ? 0 : 50;
        generator.flush();
    }

    private interface Step {
        void run() throws Exception;
    }

    /** Repeats a step, also after an error, as a supervisor restarts a process. */
    private void untilCrashed(Step step) {
        while (!isCrashed) {
            try {
                try {
                    step.run();
                } finally {
                    Thread.sleep(60);
                }
            } catch (Exception error) {
                System.err.println(error);
            }
        }
    }

    private synchronized void generate() {
        var random = ThreadLocalRandom.current();
        if (batchesLeft == 0) {
            return;
        }
        batchesLeft--;
        for (int count = 0; count < 3; count++) {
            var transfer = random.nextInt(ACCOUNTS) + " " + random.nextInt(ACCOUNTS) + " " + random.nextInt(1, 100);
            generator.send(record("requests", 0, UUID.randomUUID().toString(), transfer));
        }
    }

    // The bank

    private void runBank() throws InterruptedException {
        var producer = getProducer(settings(Map.of("transactional.id", prefix + "-bank", "linger.ms", "0")));
        // A poll can end inside a batch, so the bank also commits offsets inside batches.
        var consumer = getConsumer(settings(Map.of(
            "group.id", prefix + "-bank", "group.instance.id", "bank", "enable.auto.commit", "false",
            "isolation.level", "read_committed", "auto.offset.reset", "earliest", "max.poll.records", "5")));
        try {
            producer.initTransactions();
            var balances = readBalances();
            consumer.subscribe(List.of(prefix + "-requests"));
            while (!isCrashed) {
                balances = transact(consumer, producer, balances);
            }
        } finally {
            producer.close(Duration.ZERO);
            closeAtOnce(consumer);
        }
    }

    /** Reads up to the high watermark, because the last commit may not be visible yet. */
    private Map<Integer, Long> readBalances() {
        var balances = new HashMap<Integer, Long>();
        var partitions = List.of(new TopicPartition(prefix + "-balances", 0));
        var uncommitted = getConsumer(settings(Map.of()));
        var consumer = getConsumer(settings(Map.of("isolation.level", "read_committed", "auto.offset.reset", "earliest")));
        try {
            long end = uncommitted.endOffsets(partitions).get(partitions.get(0));
            consumer.assign(partitions);
            while (consumer.position(partitions.get(0)) < end) {
                for (var record : consumer.poll(Duration.ofMillis(50))) {
                    balances.put(Integer.valueOf(new String(record.key())), Long.valueOf(new String(record.value())));
                }
            }
        } finally {
            closeAtOnce(uncommitted);
            closeAtOnce(consumer);
        }
        return balances;
    }

    /** Processes the requests of one poll, and returns the new balances. Every eighth transaction is aborted. */
    private Map<Integer, Long> transact(
        Consumer<byte[], byte[]> consumer, Producer<byte[], byte[]> producer, Map<Integer, Long> committed) {
        var requests = consumer.poll(Duration.ofMillis(200));
        if (requests.isEmpty()) {
            return committed;
        }
        var input = new TopicPartition(prefix + "-requests", 0);
        var balances = new HashMap<>(committed);
        producer.beginTransaction();
        for (var request : requests) {
            var words = new String(request.value()).split(" ");
            for (int side = 0; side < 2; side++) {
                int account = Integer.parseInt(words[side]);
                long amount = Long.parseLong(words[2]) * (side == 0 ? -1 : 1);
                producer.send(record("ledger", side, new String(request.key()), account + " " + amount));
                producer.send(record("balances", 0, "" + account, "" + balances.merge(account, amount, Long::sum)));
            }
        }
        var records = requests.records(input);
        var next = new OffsetAndMetadata(records.get(records.size() - 1).offset() + 1);
        producer.sendOffsetsToTransaction(Map.of(input, next), consumer.groupMetadata());
        if (ThreadLocalRandom.current().nextInt(8) > 0) {
            producer.commitTransaction();
            return balances;
        }
        producer.flush();
        producer.abortTransaction();
        consumer.seek(input, records.get(0).offset());
        return committed;
    }

    // The counter

    private KafkaStreams startCounter(String stateDirectory) {
        var settings = new Properties();
        settings.putAll(settings(Map.of(
            "application.id", prefix + "-counter", "state.dir", stateDirectory, "processing.guarantee", "exactly_once_v2",
            "statestore.cache.max.bytes", "0", "repartition.purge.interval.ms", "500", "group.instance.id", "counter",
            "default.key.serde", Serdes.StringSerde.class.getName(),
            "default.value.serde", Serdes.StringSerde.class.getName())));
        var builder = new StreamsBuilder();
        builder.<String, String>stream(prefix + "-ledger")
            .groupBy((transfer, entry) -> entry.split(" ")[0])
            .count()
            .toStream()
            .mapValues(count -> Long.toString(count))
            .to(prefix + "-counts");
        var started = new KafkaStreams(builder.build(), settings, this);
        started.start();
        return started;
    }

    // Clients

    private Map<String, Object> settings(Map<String, String> own) {
        var settings = new HashMap<String, Object>(own);
        settings.putAll(Map.of(
            "bootstrap.servers", bootstrap, "retry.backoff.ms", "10", "metric.reporters", "",
            "enable.metrics.push", "false"));
        return settings;
    }

    private ProducerRecord<byte[], byte[]> record(String topic, int partition, String key, String value) {
        return new ProducerRecord<>(prefix + "-" + topic, partition, key.getBytes(), value.getBytes());
    }

    @SuppressWarnings("deprecation")
    private static void closeAtOnce(Consumer<byte[], byte[]> consumer) {
        consumer.close(Duration.ZERO);
    }

    @Override
    public Admin getAdmin(Map<String, Object> settings) {
        var admin = Admin.create(settings);
        interruptions.add(() -> admin.close(Duration.ZERO));
        return admin;
    }

    @Override
    public Producer<byte[], byte[]> getProducer(Map<String, Object> settings) {
        var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
        interruptions.add(() -> producer.close(Duration.ZERO));
        return producer;
    }

    @Override
    public Consumer<byte[], byte[]> getConsumer(Map<String, Object> settings) {
        var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        interruptions.add(consumer::wakeup);
        return consumer;
    }

    @Override
    public Consumer<byte[], byte[]> getRestoreConsumer(Map<String, Object> settings) {
        return getConsumer(settings);
    }

    @Override
    public Consumer<byte[], byte[]> getGlobalConsumer(Map<String, Object> settings) {
        return getConsumer(settings);
    }
}
