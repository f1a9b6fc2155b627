import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import com.google.protobuf.Descriptors.FileDescriptor;
import io.confluent.kafka.schemaregistry.client.rest.entities.SchemaReference;
import io.confluent.kafka.schemaregistry.protobuf.ProtobufSchema;
import java.util.ArrayList;
import java.util.Base64;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;

/**
 * Prints the forms in which Confluent's Java library sends a Protobuf schema to a registry.
 *
 * <p>The input is a JSON array of objects with the members `text` and `references`. The output is a JSON object with
 * the members `forms`, which has one element for each schema, and `builtIn`, which has the descriptors of the files
 * that the library resolves without a reference. A form that the library cannot produce is null.
 */
public class ProtobufForms {
    public static void main(String[] arguments) throws Exception {
        ObjectMapper json = new ObjectMapper();
        ObjectNode output = json.createObjectNode();
        output.putArray("forms");
        for (JsonNode input : json.readTree(System.in)) {
            Map<String, String> texts = new LinkedHashMap<>();
            List<SchemaReference> references = new ArrayList<>();
            for (Map.Entry<String, JsonNode> reference : input.path("references").properties()) {
                texts.put(reference.getKey(), reference.getValue().asText());
                references.add(new SchemaReference(reference.getKey(), reference.getKey(), 1));
            }
            Supplier<ProtobufSchema> schema =
                () -> new ProtobufSchema(input.get("text").asText(), references, texts, null, null);
            ObjectNode forms = output.withArray("forms").addObject();
            forms.put("canonical", orNull(() -> schema.get().canonicalString()));
            forms.put("normalized", orNull(() -> schema.get().normalize().canonicalString()));
            forms.put("serialized", orNull(() -> schema.get().formattedString("serialized")));
            // A serializer derives this form from the descriptor of a message.
            forms.put("derived", orNull(() -> new ProtobufSchema(schema.get().toDescriptor()).canonicalString()));
        }
        ObjectNode builtIn = output.putObject("builtIn");
        for (String path : ProtobufSchema.knownTypes()) {
            String text = "syntax = \"proto3\"; import \"" + path + "\"; message M {}";
            for (FileDescriptor file : new ProtobufSchema(text).toDescriptor().getFile().getDependencies()) {
                builtIn.put(file.getName(), Base64.getEncoder().encodeToString(file.toProto().toByteArray()));
            }
        }
        System.out.write(json.writeValueAsBytes(output));
        System.out.flush();
    }

    private static String orNull(Supplier<String> form) {
        try {
            return form.get();
        } catch (RuntimeException error) {
            System.err.println(error);
            return null;
        }
    }
}
