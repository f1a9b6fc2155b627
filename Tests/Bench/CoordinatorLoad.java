import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.LongStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * The runs of {@link LoadClient} that load the coordinators. Each client has its own thread, and begins its next
 * transaction or offset commit when the previous one has completed. The clients have their default settings.
 */
final class CoordinatorLoad {
    /** A client, and the operation that the client repeats. */
    private record Client(Runnable operation, Runnable close) {}

    private final String servers;
    private final String topic;
    private final int seconds;
    private final int clientCount;
    private final byte[] payload;

    CoordinatorLoad(String[] words) {
        servers = words[1];
        topic = words[2];
        seconds = Integer.parseInt(words[3]);
        clientCount = Integer.parseInt(words[5]);
        payload = new byte[Integer.parseInt(words[6])];
    }

    /** Commits transactions that write one record to each partition. */
    String transactions() throws InterruptedException {
        var clients = new ArrayList<Client>();
        for (int number = 0; number < clientCount; number++) {
            Map<String, Object> settings = Map.of("bootstrap.servers", servers, "transactional.id", topic + number);
            var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
            int partitions = producer.partitionsFor(topic).size();
            producer.initTransactions();
            Runnable transaction = () -> {
                producer.beginTransaction();
                for (int partition = 0; partition < partitions; partition++) {
                    producer.send(new ProducerRecord<>(topic, partition, null, payload));
                }
                // This call throws if a record has failed.
                producer.commitTransaction();
            };
            clients.add(new Client(transaction, producer::close));
        }
        return measure(clients);
    }

    /** Commits a new offset for each partition. Each consumer has its own group. */
    String offsetCommits() throws InterruptedException {
        var clients = new ArrayList<Client>();
        for (int number = 0; number < clientCount; number++) {
            Map<String, Object> settings =
                Map.of("bootstrap.servers", servers, "group.id", topic + number, "enable.auto.commit", false);
            var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
            var offsets = new HashMap<TopicPartition, OffsetAndMetadata>();
            for (var info : consumer.partitionsFor(topic)) {
                offsets.put(new TopicPartition(topic, info.partition()), new OffsetAndMetadata(0));
            }
            consumer.assign(offsets.keySet());
            Runnable commit = () -> {
                offsets.replaceAll((partition, previous) -> new OffsetAndMetadata(previous.offset() + 1));
                consumer.commitSync(offsets);
            };
            clients.add(new Client(commit, consumer::close));
        }
        return measure(clients);
    }

    /** Repeats the operations, and measures those that complete after the ramp and before the end of the run. */
    private String measure(List<Client> clients) throws InterruptedException {
        // The first operation finds the coordinator, which may have to create its topic.
        clients.forEach(client -> client.operation().run());
        long start = System.nanoTime() + LoadClient.RAMP_SECONDS * LoadClient.SECOND;
        long end = start + seconds * LoadClient.SECOND;
        var threads = new ArrayList<Thread>();
        var latencies = new ArrayList<LongStream.Builder>();
        for (var client : clients) {
            var own = LongStream.builder();
            latencies.add(own);
            threads.add(new Thread(() -> {
                for (long began = System.nanoTime(), now; began < end; began = now) {
                    client.operation().run();
                    now = System.nanoTime();
                    if (now >= start && now < end) own.add(now - began);
                }
            }));
        }
        threads.forEach(Thread::start);
        Thread.sleep(LoadClient.RAMP_SECONDS * 1000L);
        System.out.println("started");
        for (var thread : threads) thread.join();
        clients.forEach(client -> client.close().run());
        long[] all = latencies.stream().flatMapToLong(LongStream.Builder::build).toArray();
        if (all.length == 0) throw new IllegalStateException("No operation completed during the run.");
        return "{\"operations\": " + all.length + ", \"percentiles\": " + LoadClient.percentiles(all) + "}";
    }
}
