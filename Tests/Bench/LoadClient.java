import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * A load generator with Kafka's Java client. One JVM performs all runs of a benchmark, so its code stays compiled.
 *
 * <p>Each input line is a run: {@code KIND SERVERS TOPIC SECONDS RATE CLIENTS SIZE LINGER}. The program prints
 * {@code started} when the measurement begins, and then one line of JSON. Any failed record ends the program.
 */
public final class LoadClient {
    static final long SECOND = 1_000_000_000L;
    /** The time at the start of a run in which the clients connect and the queues fill. It is not measured. */
    static final int RAMP_SECONDS = 3;

    private final String servers;
    private final String topic;
    private final int seconds;
    private final int rate;
    private final byte[] payload;
    private final List<KafkaProducer<byte[], byte[]>> producers = new ArrayList<>();

    private LoadClient(String[] words) {
        servers = words[1];
        topic = words[2];
        seconds = Integer.parseInt(words[3]);
        rate = Integer.parseInt(words[4]);
        payload = new byte[Integer.parseInt(words[6])];
        new Random(1).nextBytes(payload);
        // Each open batch holds 16 KiB of the buffer. At a fixed rate, the buffer must not limit the open batches.
        long buffer = rate == 0 ? 32L << 20 : 256L << 20;
        Map<String, Object> settings =
            Map.of("bootstrap.servers", servers, "acks", "all", "linger.ms", words[7], "buffer.memory", buffer);
        for (int count = Integer.parseInt(words[5]); count > 0; count--) {
            producers.add(new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer()));
        }
        producers.forEach(producer -> producer.partitionsFor(topic));
    }

    public static void main(String[] arguments) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split(" ");
            System.out.println(switch (words[0]) {
                case "transactions" -> new CoordinatorLoad(words).transactions();
                case "offset-commits" -> new CoordinatorLoad(words).offsetCommits();
                default -> new LoadClient(words).produce(words[0]);
            });
        }
    }

    private String produce(String kind) throws InterruptedException {
        String result = switch (kind) {
            case "fill" -> fill();
            case "peak" -> peak();
            case "echo" -> echo();
            default -> throw new IllegalArgumentException(kind);
        };
        producers.forEach(KafkaProducer::close);
        return result;
    }

    private static void fail(Throwable error) {
        System.out.println(error);
        Runtime.getRuntime().halt(1);
    }

    /** Sends a keyed record whose value starts with the time {@code scheduled}. A null partition follows the key. */
    private void send(int number, Integer partition, long scheduled, Runnable onAcknowledged) {
        byte[] key = ByteBuffer.allocate(Integer.BYTES).putInt(number).array();
        byte[] value = ByteBuffer.wrap(payload.clone()).putLong(scheduled).array();
        var record = new ProducerRecord<>(topic, partition, key, value);
        producers.get(number % producers.size()).send(record, (metadata, error) -> {
            if (error != null) fail(error);
            onAcknowledged.run();
        });
    }

    /** Writes one record to each partition. Afterwards, all replicas exist and have created their files. */
    private String fill() {
        System.out.println("started");
        producers.get(0).partitionsFor(topic).forEach(info -> send(0, info.partition(), 0, () -> {}));
        return "{}";
    }

    /** Sends records as fast as the producer accepts them, and counts the acknowledgements. */
    private String peak() {
        var acknowledged = new AtomicLong();
        long start = System.nanoTime() + RAMP_SECONDS * SECOND;
        int number = 0;
        while (System.nanoTime() < start) send(number++, null, 0, acknowledged::incrementAndGet);
        System.out.println("started");
        long before = acknowledged.get();
        long began = System.nanoTime();
        while (System.nanoTime() < began + seconds * SECOND) send(number++, null, 0, acknowledged::incrementAndGet);
        double elapsed = (double) (System.nanoTime() - began) / SECOND;
        return "{\"records\": " + (acknowledged.get() - before) + ", \"seconds\": " + elapsed + "}";
    }

    /** Sends records at a fixed rate to a consumer. Latencies count from each record's scheduled send time. */
    private String echo() throws InterruptedException {
        long[] publish = new long[rate * seconds];
        long[] endToEnd = new long[publish.length];
        Map<String, Object> settings = Map.of("bootstrap.servers", servers);
        var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        var partitions =
            consumer.partitionsFor(topic).stream().map(info -> new TopicPartition(topic, info.partition())).toList();
        consumer.assign(partitions);
        consumer.seekToEnd(partitions);
        partitions.forEach(consumer::position);
        var reader = new Thread(() -> consume(consumer, endToEnd));
        reader.start();
        var acknowledged = new AtomicInteger();
        var finished = new AtomicLong();
        long start = System.nanoTime() + RAMP_SECONDS * SECOND;
        for (int number = -RAMP_SECONDS * rate; number < publish.length; number++) {
            long scheduled = start + number * SECOND / rate;
            while (System.nanoTime() < scheduled) LockSupport.parkNanos(scheduled - System.nanoTime());
            if (number == 0) System.out.println("started");
            if (number < 0) {
                send(publish.length - number, null, 0, () -> {});
                continue;
            }
            send(number, null, scheduled, () -> {
                long now = System.nanoTime();
                publish[acknowledged.getAndIncrement()] = now - scheduled;
                finished.accumulateAndGet(now, Math::max);
            });
        }
        producers.forEach(KafkaProducer::flush);
        reader.join();
        return "{\"seconds\": " + (double) (finished.get() - start) / SECOND + ", \"publish_percentiles\": "
            + percentiles(publish) + ", \"percentiles\": " + percentiles(endToEnd) + "}";
    }

    private static void consume(KafkaConsumer<byte[], byte[]> consumer, long[] latencies) {
        try (consumer) {
            for (int count = 0; count < latencies.length; ) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    long scheduled = ByteBuffer.wrap(record.value()).getLong();
                    if (scheduled != 0) latencies[count++] = System.nanoTime() - scheduled;
                }
            }
        }
    }

    static String percentiles(long[] nanoseconds) {
        Arrays.sort(nanoseconds);
        var entries = new ArrayList<String>();
        for (String name : List.of("50", "99", "99.9")) {
            int index = (int) (nanoseconds.length * Double.parseDouble(name) / 100);
            entries.add("\"" + name + "\": " + nanoseconds[index] / 1e6);
        }
        return "{" + String.join(", ", entries) + "}";
    }
}
