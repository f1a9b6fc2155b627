import java.time.Duration;
import java.util.Arrays;
import java.util.Locale;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.kstream.WindowedSerdes;

/**
 * The Kafka Streams versions of the topologies in Tests/Programs/StreamsScenarios/Workload.swift.
 *
 * <p>Arguments: WORKLOAD [PROPERTY=VALUE]... Like the Swift program, it prints each change of state, and exits
 * with status 0 after SIGTERM.
 */
public class StreamsWorkloads {
    public static void main(String[] arguments) {
        var settings = new Properties();
        settings.put("default.key.serde", Serdes.StringSerde.class.getName());
        settings.put("default.value.serde", Serdes.StringSerde.class.getName());
        for (var argument : Arrays.copyOfRange(arguments, 1, arguments.length)) {
            var parts = argument.split("=", 2);
            settings.put(parts[0], parts[1]);
        }
        var streams = new KafkaStreams(topology(arguments[0], settings), settings);
        streams.setStateListener((state, previous) -> {
            System.out.println("state " + state.name().toLowerCase(Locale.ROOT));
            if (state == KafkaStreams.State.ERROR) {
                Runtime.getRuntime().halt(1);
            }
        });
        Runtime.getRuntime().addShutdownHook(
            new Thread(() -> Runtime.getRuntime().halt(streams.close(Duration.ofSeconds(100)) ? 0 : 1)));
        streams.start();
    }

    private static Topology topology(String workload, Properties settings) {
        var application = settings.getProperty("application.id");
        var input = settings.getProperty("test.input", application);
        var output = application + "-out";
        var builder = new StreamsBuilder();
        KStream<String, String> records = builder.stream(input + "-in");
        switch (workload) {
            case "filter" -> records.filter((key, value) -> value.startsWith("a")).to(output);
            case "word-count" -> records
                .flatMapValues(line -> Arrays.asList(line.split(" ")))
                .groupBy((key, word) -> word)
                .count()
                .toStream()
                .mapValues(count -> Long.toString(count))
                .to(output);
            case "windowed-count" -> records.groupByKey()
                .windowedBy(TimeWindows.ofSizeWithNoGrace(Duration.ofSeconds(60)))
                .count()
                .toStream()
                .to(output, Produced.with(WindowedSerdes.timeWindowedSerdeFrom(String.class, 60_000), Serdes.Long()));
            case "join" -> {
                KStream<String, String> other = builder.stream(input + "-other");
                var window = JoinWindows.ofTimeDifferenceWithNoGrace(Duration.ofSeconds(10));
                if ("left".equals(settings.getProperty("test.join"))) {
                    records.leftJoin(other, (left, right) -> left + "+" + right, window).to(output);
                } else {
                    records.join(other, (left, right) -> left + "+" + right, window).to(output);
                }
            }
            default -> throw new IllegalArgumentException("Unknown workload " + workload);
        }
        return builder.build();
    }
}
