// Decodes Martlet's output with Kafka's own classes.
//
// Oracle messages: for each line "NAME TAB VERSION TAB HEX" of standard input a line "LEFT TAB HEX TAB VALUE": how
// many bytes were not read, what Kafka writes for the same value, and the value as JSON, texts and bytes in hex;
// empty if the client does not have the message in that version.
// Oracle apis: "KEY NAME FIRST LAST LISTENERS" of all requests that this client knows.
// Oracle segments FILE...: checks each batch and record, and writes "FILE BATCHES RECORDS KINDS".

import java.io.BufferedReader;
import java.io.File;
import java.io.IOException;
import java.io.InputStreamReader;
import java.lang.reflect.Modifier;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.HexFormat;
import java.util.List;
import java.util.TreeSet;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.ApiMessageType;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.protocol.Message;
import org.apache.kafka.common.protocol.ObjectSerializationCache;
import org.apache.kafka.common.record.internal.ControlRecordType;
import org.apache.kafka.common.record.internal.FileRecords;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.RecordBatch;

public class Oracle {
    public static void main(String[] arguments) throws Exception {
        switch (arguments[0]) {
            case "messages" -> messages();
            case "apis" -> apis();
            case "segments" -> {
                for (int n = 1; n < arguments.length; n++) segment(new File(arguments[n]));
            }
            default -> throw new IllegalArgumentException(arguments[0]);
        }
    }

    private static void messages() throws Exception {
        var answers = new StringBuilder();
        var lines = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = lines.readLine()) != null;) {
            String[] parts = line.split("\t", -1);
            answers.append(reread(parts[0], Short.parseShort(parts[1]), parts[2])).append('\n');
        }
        System.out.print(answers);
    }

    private static String reread(String name, short version, String hex) throws Exception {
        Message message = empty(name);
        if (message == null || version < message.lowestSupportedVersion()
            || version > message.highestSupportedVersion()) return "";
        var reader = new ByteBufferAccessor(ByteBuffer.wrap(HexFormat.of().parseHex(hex)));
        message.read(reader, version);
        var json = new StringBuilder();
        describe(message, json);
        var cache = new ObjectSerializationCache();
        var written = ByteBuffer.allocate(message.size(cache, version));
        message.write(new ByteBufferAccessor(written), cache, version);
        return reader.remaining() + "\t" + HexFormat.of().formatHex(written.array()) + "\t" + json;
    }

    private static Message empty(String name) throws ReflectiveOperationException {
        // Request and response classes have the suffix Data. Other message classes do not.
        for (String suffix : List.of("Data", "")) {
            try {
                Class<?> type = Class.forName("org.apache.kafka.common.message." + name + suffix);
                return (Message) type.getConstructor().newInstance();
            } catch (ClassNotFoundException unknown) {
                continue;
            }
        }
        return null;
    }

    /** Appends a value as JSON. A message becomes an object with one key per field. */
    private static void describe(Object value, StringBuilder json) throws ReflectiveOperationException {
        if (value == null || value instanceof Boolean || value instanceof Number) {
            json.append(value);
        } else if (value instanceof Iterable<?> list) {
            String separator = "[";
            for (Object element : list) {
                json.append(separator);
                describe(element, json);
                separator = ",";
            }
            json.append(separator.equals("[") ? "[]" : "]");
        } else if (value instanceof Message message) {
            json.append("{\"\":0");
            for (var field : message.getClass().getDeclaredFields()) {
                // Skips the link fields of collection elements, which are not part of the message.
                if (Modifier.isStatic(field.getModifiers()) || List.of("next", "prev").contains(field.getName()))
                    continue;
                field.setAccessible(true);
                json.append(",\"").append(field.getName()).append("\":");
                describe(field.get(message), json);
            }
            json.append('}');
        } else {
            json.append('"').append(HexFormat.of().formatHex(bytes(value))).append('"');
        }
    }

    private static byte[] bytes(Object value) {
        if (value instanceof byte[] bytes) return bytes;
        if (value instanceof String text) return text.getBytes(StandardCharsets.UTF_8);
        if (value instanceof Uuid id) {
            return ByteBuffer.allocate(16).putLong(id.getMostSignificantBits())
                .putLong(id.getLeastSignificantBits()).array();
        }
        var buffer = value instanceof MemoryRecords records ? records.buffer() : (ByteBuffer) value;
        var bytes = new byte[buffer.remaining()];
        buffer.duplicate().get(bytes);
        return bytes;
    }

    private static void apis() {
        for (var api : ApiMessageType.values()) {
            System.out.println(
                api.apiKey() + " " + api.name + " " + api.lowestSupportedVersion() + " "
                + api.highestSupportedVersion(false) + " " + api.listeners());
        }
    }

    private static void segment(File path) throws IOException {
        int batches = 0, records = 0;
        long next = 0;
        var kinds = new TreeSet<String>();
        var file = FileRecords.open(path, false);
        try {
            for (RecordBatch batch : file.batches()) {
                batch.ensureValid();
                Main.expect(batch.baseOffset() >= next, path + ": " + batch + " stands behind " + next);
                next = batch.nextOffset();
                batches++;
                if (!batch.isControlBatch()) kinds.add(batch.compressionType().name);
                for (var record : batch) {
                    record.ensureValid();
                    records++;
                    if (batch.isControlBatch()) kinds.add(ControlRecordType.parse(record.key()).name());
                }
            }
        } finally {
            // `close` would truncate the data that was written since `open`.
            file.closeHandlers();
        }
        System.out.println(path + " " + batches + " " + records + " " + String.join(",", kinds));
    }
}
