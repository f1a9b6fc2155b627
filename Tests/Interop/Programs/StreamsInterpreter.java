import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.*;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.*;
import java.util.regex.Pattern;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.header.internals.RecordHeaders;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.kstream.internals.NamedInternal;
import org.apache.kafka.streams.processor.api.*;
import org.apache.kafka.streams.processor.api.Record;
import org.apache.kafka.streams.processor.internals.InternalTopicConfig;
import org.apache.kafka.streams.processor.internals.InternalTopologyBuilder;
import org.apache.kafka.streams.state.*;
import org.apache.kafka.streams.test.TestRecord;

/**
 * Runs the cases of streams_cases.py in Kafka's TopologyTestDriver. Reads one case per line from standard input, and
 * writes each with the added member "expected" to the file that the first argument names. The second argument is
 * the state directory. The functions must equal those of the Swift interpreter.
 */
@SuppressWarnings({"unchecked", "rawtypes"})
public class StreamsInterpreter {
    static final ObjectMapper JSON = new ObjectMapper();
    static final Serde<String> TEXT = Serdes.String();

    public static void main(String[] arguments) throws Exception {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        try (PrintStream output = new PrintStream(arguments[0], StandardCharsets.UTF_8)) {
            for (String line; (line = input.readLine()) != null;) {
                ObjectNode test = (ObjectNode) JSON.readTree(line);
                run(test, test.putObject("expected"), arguments[1] + "/" + test.get("seed"));
                output.println(JSON.writeValueAsString(test));
            }
        }
    }

    static void run(JsonNode test, ObjectNode expected, String stateDirectory) throws Exception {
        Properties settings = new Properties();
        settings.put("application.id", "app");
        settings.put("state.dir", stateDirectory);
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);
        settings.put("statestore.cache.max.bytes", flag(test, "cache") ? 1 << 20 : 0);
        settings.put("topology.optimization", flag(test, "optimize") ? "all" : "none");
        settings.put("dsl.store.format", flag(test, "headers") ? "HEADERS" : "DEFAULT");
        settings.put(TopologyConfig.InternalConfig.ENABLE_PROCESS_PROCESSVALUE_FIX, true);
        if (flag(test, "throttle")) {
            settings.put(StreamsConfig.InternalConfig.EMIT_INTERVAL_MS_KSTREAMS_WINDOWED_AGGREGATION, 1000L);
            settings.put(StreamsConfig.InternalConfig.EMIT_INTERVAL_MS_KSTREAMS_OUTER_JOIN_SPURIOUS_RESULTS_FIX, 1000L);
        }
        if (flag(test, "inMemory")) {
            settings.put("dsl.store.suppliers.class", BuiltInDslStoreSuppliers.InMemoryDslStoreSuppliers.class);
        }
        Topology topology;
        try {
            topology = new StreamsInterpreter(settings).build(test.get("operators"), settings);
        } catch (RuntimeException error) {
            expected.put("buildError", error.toString());
            return;
        }
        expected.put("description", topology.describe().toString().replaceAll("class: [^)]*", "class: closure"));
        ArrayNode steps = expected.putArray("steps");
        try (TopologyTestDriver driver = new TopologyTestDriver(topology, settings, Instant.ofEpochMilli(0))) {
            InternalTopologyBuilder internal = internalBuilder(topology);
            expected.set("topics", JSON.valueToTree(internalTopics(internal)));
            expected.set("copartitionGroups", JSON.valueToTree(internal.copartitionGroups()));
            for (JsonNode step : test.get("steps")) steps.add(JSON.valueToTree(perform(step, driver)));
        } catch (RuntimeException error) {
            Throwable cause = error;
            while (cause.getCause() != null) cause = cause.getCause();
            expected.put("runError", cause.toString());
        }
    }

    static InternalTopologyBuilder internalBuilder(Topology topology) throws Exception {
        java.lang.reflect.Field field = Topology.class.getDeclaredField("internalTopologyBuilder");
        field.setAccessible(true);
        return (InternalTopologyBuilder) field.get(topology);
    }

    static SortedSet<String> internalTopics(InternalTopologyBuilder internal) {
        SortedSet<String> lines = new TreeSet<>();
        for (var info : internal.subtopologyToTopicsInfo().values()) {
            List<InternalTopicConfig> topics = new ArrayList<>(info.nonSourceChangelogTopics());
            topics.addAll(info.repartitionSourceTopics.values());
            for (InternalTopicConfig topic : topics) {
                lines.add(topic.name() + " " + topic.numberOfPartitions().orElse(0) + " "
                    + new TreeMap<>(topic.properties(Map.of(), 86_400_000)));
            }
        }
        return lines;
    }

    /** Returns the records that a step produces, ordered by topic. */
    static List<String> perform(JsonNode step, TopologyTestDriver driver) {
        if (step.has("advance")) {
            driver.advanceWallClockTime(time(step, "advance"));
        } else {
            RecordHeaders headers = new RecordHeaders();
            if (step.has("header")) headers.add("h", text(step, "header").getBytes(StandardCharsets.UTF_8));
            driver.createInputTopic(text(step, "topic"), TEXT.serializer(), TEXT.serializer()).pipeInput(
                new TestRecord<>(text(step, "key"), text(step, "value"), headers, step.get("time").asLong()));
        }
        List<String> lines = new ArrayList<>();
        for (String topic : new TreeSet<>(driver.producedTopicNames())) {
            var bytes = new ByteArrayDeserializer();
            for (var record : driver.createOutputTopic(topic, bytes, bytes).readRecordsToList()) {
                StringBuilder line = new StringBuilder(topic + " " + escape(record.key()) + " "
                    + escape(record.value()) + " " + (record.timestamp() == null ? "-" : record.timestamp()));
                for (Header header : record.headers()) line.append(" " + header.key() + "=" + escape(header.value()));
                lines.add(line.toString());
            }
        }
        return lines;
    }

    /** Writes a zero byte as a period, and other bytes that are not plain text as a percent sign and two digits. */
    static String escape(byte[] bytes) {
        if (bytes == null) return "null";
        StringBuilder text = new StringBuilder();
        for (byte value : bytes) {
            if (value == 0) text.append('.');
            else if (value > '"' && value < 127 && "%.\\".indexOf(value) < 0) text.append((char) value);
            else text.append('%').append(HexFormat.of().toHexDigits(value));
        }
        return text.toString();
    }

    static boolean flag(JsonNode node, String name) { return node.path(name).asBoolean(); }
    static String text(JsonNode node, String name) { return node.path(name).textValue(); }
    static Duration time(JsonNode node, String name) { return Duration.ofMillis(node.get(name).asLong()); }

    // The functions of the operators.

    static int hash(String text) { return text == null ? 0 : text.chars().sum(); }
    static boolean keeps(String key, String value) { return (hash(key) + hash(value)) % 3 != 0; }

    static String newKey(String value) {
        int number = hash(value) % 7;
        return number == 6 ? null : String.valueOf("abc".charAt(number % 3));
    }

    static String concat(String a, String sign, String b) {
        String text = (a == null ? "~" : a) + sign + (b == null ? "~" : b);
        return text.length() > 20 ? "#" + hash(text) : text;
    }

    static String newValue(String value) { return hash(value) % 11 == 3 ? null : concat(value, "m", ""); }
    static String joined(String a, String b) { return (hash(a) + hash(b)) % 17 == 0 ? null : concat(a, "&", b); }
    static String added(String value, String sum) { return hash(value) % 13 == 0 ? null : concat(sum, "+", value); }
    static List<String> copies(String value) { return Collections.nCopies(hash(value) % 3, concat(value, "f", "")); }

    final StreamsBuilder builder;
    final List<Object> results = new ArrayList<>();

    StreamsInterpreter(Properties settings) {
        Properties complete = new Properties();
        complete.putAll(settings);
        complete.put("bootstrap.servers", "localhost:1");
        builder = new StreamsBuilder(new TopologyConfig(new StreamsConfig(complete)));
    }

    /** Applies the operators, and writes the result of each that no other operator uses to a topic. */
    Topology build(JsonNode operators, Properties settings) {
        Set<Integer> used = new HashSet<>();
        for (JsonNode operator : operators) {
            results.add(apply(operator));
            for (JsonNode input : operator.get("in")) used.add(input.asInt());
        }
        for (int index = 0; index < results.size(); index++) {
            if (used.contains(index)) continue;
            if (results.get(index) instanceof KStream stream) stream.to("out" + index);
            if (results.get(index) instanceof KTable table) table.toStream().to("out" + index);
        }
        return builder.build(settings);
    }

    <T> T input(JsonNode operator, int index) { return (T) results.get(operator.get("in").get(index).asInt()); }
    static Named named(JsonNode operator) { return NamedInternal.with(text(operator, "name")); }

    static Materialized store(JsonNode operator, Serde<?> value) {
        JsonNode store = operator.path("store");
        Materialized result = Materialized.with(null, null);
        if (store.has("history")) {
            result = Materialized.as(Stores.persistentVersionedKeyValueStore(text(store, "name"), time(store,
                "history")));
        } else if (store.has("name")) {
            result = Materialized.as(text(store, "name"));
        }
        if (!store.path("cached").asBoolean(true)) result.withCachingDisabled();
        if (!store.path("logged").asBoolean(true)) result.withLoggingDisabled();
        if (store.has("retention")) result.withRetention(time(store, "retention"));
        if (store.has("persistent")) result.withStoreType(BuiltInDslStoreSuppliers.ROCKS_DB);
        return value == null ? result : result.withKeySerde(TEXT).withValueSerde(value);
    }

    Object apply(JsonNode op) {
        Consumed<String, String> consumed = Consumed.with(TEXT, TEXT).withName(text(op, "name"));
        String topic = text(op, "topic");
        return switch (text(op, "op")) {
            case "stream" -> flag(op, "pattern")
                ? builder.stream(Pattern.compile(topic + "x?"), consumed) : builder.stream(topic, consumed);
            case "table" -> builder.table(topic, consumed, store(op, TEXT));
            case "globalTable" -> builder.globalTable(topic, consumed, store(op, TEXT));
            default -> input(op, 0) instanceof KStream
                ? applyToStream(op, input(op, 0)) : applyToTable(op, input(op, 0));
        };
    }

    Object applyToStream(JsonNode op, KStream<String, String> stream) {
        Named named = named(op);
        String name = text(op, "name");
        boolean nulls = flag(op, "nulls");
        switch (text(op, "op")) {
            case "filter": return stream.filter((k, v) -> v == null && !nulls || keeps(k, v), named);
            case "filterNot": return stream.filterNot((k, v) -> v != null && keeps(k, v), named);
            case "map": return stream.map((k, v) -> KeyValue.pair(newKey(v), newValue(v)), named);
            case "selectKey": return stream.selectKey((k, v) -> newKey(v), named);
            case "mapValues": return stream.mapValues((k, v) -> v == null && !nulls ? null : newValue(v), named);
            case "flatMap": return stream.flatMap((k, v) -> v == null && !nulls ? List.of()
                : List.of(KeyValue.pair("a", concat(v, "f", k)), KeyValue.pair("b", concat(v, "g", k))), named);
            case "flatMapValues": return stream.flatMapValues(
                (k, v) -> v == null && !nulls ? Collections.singletonList((String) null) : copies(v), named);
            case "peek": return stream.peek((k, v) -> { }, named);
            case "forEach": stream.foreach((k, v) -> { }, named); return null;
            case "print": stream.print(Printed.<String, String>toSysOut().withName(name)); return null;
            case "route": stream.to((k, v, context) -> "route" + hash(v) % 2, Produced.as(name)); return null;
            case "merge": return stream.merge(input(op, 1), named);
            case "split": return split(op, stream);
            case "repartition": return stream.repartition(
                name == null
                    ? Repartitioned.as(null) : Repartitioned.<String, String>as(name).withNumberOfPartitions(1));
            case "process", "processValues": return process(op, stream);
            case "toTable": return stream.toTable(named, store(op, TEXT));
            case "aggregate", "windowAggregate": return aggregate(op, group(op, stream, ""));
            case "cogroup", "windowCogroup": return cogroup(op, stream);
            default: return joinStream(op, stream);
        }
    }

    KStream<String, String> split(JsonNode op, KStream<String, String> stream) {
        List<KStream<String, String>> branches = new ArrayList<>();
        boolean nulls = flag(op, "nulls");
        var split = stream.split(named(op))
            .branch((k, v) -> (v != null || nulls) && !keeps(k, v), Branched.withConsumer(branches::add))
            .branch((k, v) -> v != null && hash(v) % 4 == 0, Branched.withConsumer(branches::add, "second"));
        split.defaultBranch(Branched.withConsumer(branches::add));
        branches.get(0).to("first" + results.size());
        return branches.get(2);
    }

    /** Prefixes each value with the previous one of its key. */
    KStream<String, String> process(JsonNode op, KStream<String, String> stream) {
        String store = "p" + results.size();
        builder.addStateStore(Stores.keyValueStoreBuilder(Stores.inMemoryKeyValueStore(store), TEXT, TEXT));
        java.util.function.BiFunction<ProcessingContext, KeyValue<String, String>, String> swap = (context, pair) -> {
            KeyValueStore<String, String> values = context.getStateStore(store);
            String key = pair.key == null ? "~" : pair.key;
            String previous = values.get(key);
            values.put(key, pair.value);
            return concat(previous, "p", pair.value);
        };
        if (text(op, "op").equals("process")) {
            ProcessorSupplier<String, String, String, String> supplier = () -> new ContextualProcessor<>() {
                public void process(Record<String, String> record) {
                    context().forward(record.withValue(swap.apply(context(), KeyValue.pair(record.key(),
                        record.value())))
                        .withKey(newKey(record.value())).withTimestamp(record.timestamp() + 1));
                }
            };
            return op.has("name") ? stream.process(supplier, named(op), store) : stream.process(supplier, store);
        }
        FixedKeyProcessorSupplier<String, String, String> supplier = () -> new ContextualFixedKeyProcessor<>() {
            public void process(FixedKeyRecord<String, String> record) {
                context().forward(record.withValue(swap.apply(context(), KeyValue.pair(record.key(), record.value()))));
            }
        };
        return op.has("name")
            ? stream.processValues(supplier, named(op), store) : stream.processValues(supplier, store);
    }

    static KGroupedStream<String, String> group(JsonNode op, KStream<String, String> stream, String suffix) {
        var grouped = Grouped.with(op.has("group") ? text(op, "group") + suffix : null, TEXT, TEXT);
        return flag(op, "rekey") ? stream.groupBy((k, v) -> newKey(v), grouped) : stream.groupByKey(grouped);
    }

    static Object windows(JsonNode op) {
        JsonNode windows = op.get("windows");
        Duration size = time(windows, "size"), grace = time(windows, "grace");
        return switch (text(windows, "kind")) {
            case "tumbling" -> TimeWindows.ofSizeAndGrace(size, grace);
            case "hopping" -> TimeWindows.ofSizeAndGrace(size, grace).advanceBy(time(windows, "advance"));
            case "sliding" -> SlidingWindows.ofTimeDifferenceAndGrace(size, grace);
            case "session" -> SessionWindows.ofInactivityGapAndGrace(size, grace);
            default -> UnlimitedWindows.of().startOn(Instant.ofEpochMilli(size.toMillis()));
        };
    }

    static KTable counted(KTable<?, Long> counts) {
        return counts.mapValues(count -> count.toString(), Materialized.with(null, TEXT));
    }

    KTable aggregate(JsonNode op, KGroupedStream<String, String> group) {
        if (flag(op, "twice")) group.count().toStream().to("twice" + results.size());
        Named named = named(op);
        String function = text(op, "function");
        Materialized store = store(op, function.equals("count") ? Serdes.Long() : TEXT);
        Initializer<String> initial = () -> "i";
        Aggregator<String, String, String> add = (k, v, sum) -> v == null ? concat(sum, "+", null) : added(v, sum);
        Reducer<String> reduce = (sum, v) -> v != null ? concat(sum, "r", v) : flag(op, "nulls") ? null : sum;
        if (!op.has("windows")) {
            return function.equals("count") ? counted(op.has("store") ? group.count(named, store) : group.count(named))
                : function.equals("reduce")
                    ? group.reduce(reduce, named, store) : group.aggregate(initial, add, named, store);
        }
        EmitStrategy emit = flag(op.get("windows"), "onClose")
            ? EmitStrategy.onWindowClose() : EmitStrategy.onWindowUpdate();
        if (windows(op) instanceof SessionWindows gap) {
            var sessions = group.windowedBy(gap).emitStrategy(emit);
            return function.equals("count")
                ? counted(op.has("store") ? sessions.count(named, store) : sessions.count(named))
                : function.equals("reduce") ? sessions.reduce(reduce, named, store)
                : sessions.aggregate(initial, add, (String k, String a, String b) -> concat(a, "|", b), named, store);
        }
        TimeWindowedKStream<String, String> windowed = windows(op) instanceof SlidingWindows sliding
            ? group.windowedBy(sliding) : group.windowedBy((Windows) windows(op));
        windowed = windowed.emitStrategy(emit);
        return function.equals("count")
            ? counted(op.has("store") ? windowed.count(named, store) : windowed.count(named))
            : function.equals("reduce")
                ? windowed.reduce(reduce, named, store) : windowed.aggregate(initial, add, named, store);
    }

    KTable cogroup(JsonNode op, KStream<String, String> stream) {
        var first = group(op, stream, "a");
        var second = group(op, input(op, 1), "b");
        CogroupedKStream<String, String> both = first.<String>cogroup((k, v, sum) -> v == null ? sum : added(v, sum))
            .cogroup(second, (k, v, sum) -> v == null && !flag(op, "nulls") ? sum : concat(sum, "*", v));
        Initializer<String> initial = () -> "i";
        Materialized store = store(op, TEXT);
        if (!op.has("windows")) return both.aggregate(initial, named(op), store);
        if (windows(op) instanceof SessionWindows gap) {
            return both.windowedBy(gap).aggregate(initial, (String k, String a, String b) ->
                concat(a, "|", b), named(op), store);
        }
        return (windows(op) instanceof SlidingWindows sliding
            ? both.windowedBy(sliding) : both.windowedBy((Windows) windows(op)))
            .aggregate(initial, named(op), store);
    }

    KStream<String, String> joinStream(JsonNode op, KStream<String, String> stream) {
        ValueJoiner<String, String, String> joiner = StreamsInterpreter::joined;
        String type = text(op, "type");
        if (input(op, 1) instanceof GlobalKTable<?, ?>) {
            GlobalKTable<String, String> table = input(op, 1);
            KeyValueMapper<String, String, String> key = (k, v) -> newKey(v);
            return type.equals("inner")
                ? stream.join(table, key, joiner, named(op)) : stream.leftJoin(table, key, joiner, named(op));
        }
        if (input(op, 1) instanceof KTable<?, ?>) {
            KTable<String, String> table = input(op, 1);
            var joined = Joined.with(TEXT, TEXT, TEXT, text(op, "name"), op.has("grace") ? time(op, "grace") : null);
            return type.equals("inner") ? stream.join(table, joiner, joined) : stream.leftJoin(table, joiner, joined);
        }
        KStream<String, String> other = input(op, 1);
        var window = JoinWindows.ofTimeDifferenceAndGrace(time(op, "before"), time(op, "grace")).after(time(op,
            "after"));
        var joined = StreamJoined.with(TEXT, TEXT, TEXT).withName(text(op,
            "name")).withStoreName(text(op.path("store"), "name"));
        if (!op.path("store").path("logged").asBoolean(true)) joined = joined.withLoggingDisabled();
        return type.equals("inner") ? stream.join(other, joiner, window, joined)
            : type.equals("left")
                ? stream.leftJoin(other, joiner, window, joined) : stream.outerJoin(other, joiner, window, joined);
    }

    Object applyToTable(JsonNode op, KTable<Object, String> table) {
        Named named = named(op);
        boolean hasStore = op.has("store");
        Materialized store = store(op, null);
        switch (text(op, "op")) {
            case "toStream": return table.toStream(named);
            case "windowedToStream": return table.toStream(named).selectKey((k, v) -> {
                Windowed<String> key = (Windowed<String>) k;
                return newKey(key.key() + key.window().start() + key.window().end());
            });
            case "tableFilter":
                Predicate<Object, String> keeps = (k, v) -> keeps((String) k, v);
                return hasStore ? table.filter(keeps, named, store) : table.filter(keeps, named);
            case "tableMapValues":
                ValueMapper<String, String> mapper = StreamsInterpreter::newValue;
                return hasStore ? table.mapValues(mapper, named, store) : table.mapValues(mapper, named);
            case "transformValues":
                ValueTransformerWithKeySupplier<Object, String, String> supplier = () ->
                    new ValueTransformerWithKey<>() {
                    public void init(org.apache.kafka.streams.processor.ProcessorContext context) { }
                    public String transform(Object k, String v) { return v == null
                        ? null : concat(v, "t", (String) k); }
                    public void close() { }
                };
                return hasStore
                    ? table.transformValues(supplier, store, named) : table.transformValues(supplier, named);
            case "suppress":
                var buffer = Suppressed.BufferConfig.maxRecords(op.path("maxRecords").asLong(Long.MAX_VALUE))
                    .withMaxBytes(op.path("maxBytes").asLong(Long.MAX_VALUE));
                return table.suppress(Suppressed.untilTimeLimit(time(op, "delay"), buffer).withName(text(op, "name")));
            case "suppressFinal": return ((KTable) table).suppress(
                Suppressed.untilWindowCloses(Suppressed.BufferConfig.unbounded()).withName(text(op, "name")));
            case "tableAggregate": return aggregateTable(op, table);
            case "windowedJoin": return joinTable(op, table.filter((k, v) -> keeps(null, v)), table);
            case "tableJoin": return joinTable(op, table, input(op, 1));
            default:
                KTable<String, String> other = input(op, 1);
                java.util.function.Function<String, String> key = StreamsInterpreter::newKey;
                ValueJoiner<String, String, String> joiner = StreamsInterpreter::joined;
                TableJoined<Object, String> joined = TableJoined.as(text(op, "name"));
                return text(op, "type").equals("inner")
                    ? table.join(other, key, joiner, joined, store) : table.leftJoin(other, key, joiner, joined, store);
        }
    }

    KTable aggregateTable(JsonNode op, KTable<Object, String> table) {
        KGroupedTable<String, String> group = table.groupBy(
            (k, v) -> KeyValue.pair(flag(op, "rekey")
                ? newKey(v) : "all", newValue(v)), Grouped.with(text(op, "group"), TEXT, TEXT));
        if (flag(op, "twice")) group.count().toStream().to("twice" + results.size());
        return switch (text(op, "function")) {
            case "count" -> counted(group.count(named(op), store(op, Serdes.Long())));
            case "reduce" -> group.reduce((sum, v) -> concat(sum, "r", v), (sum, v) ->
                concat(sum, "-", v), named(op), store(op, TEXT));
            default -> group.aggregate(() -> "i", (String k, String v, String sum) -> added(v, sum),
                (String k, String v, String sum) -> concat(sum, "-", v), named(op), store(op, TEXT));
        };
    }

    KTable joinTable(JsonNode op, KTable<Object, String> left, KTable<Object, String> right) {
        ValueJoiner<String, String, String> joiner = StreamsInterpreter::joined;
        Named named = named(op);
        Materialized store = store(op, null);
        return switch (text(op, "type")) {
            case "inner" -> op.has("store") ? left.join(right, joiner, named, store) : left.join(right, joiner, named);
            case "left" -> op.has("store")
                ? left.leftJoin(right, joiner, named, store) : left.leftJoin(right, joiner, named);
            default -> op.has("store")
                ? left.outerJoin(right, joiner, named, store) : left.outerJoin(right, joiner, named);
        };
    }
}
