import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.StringReader;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.Properties;
import java.util.TreeMap;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.coordinator.group.GroupConfig;
import org.apache.kafka.server.config.QuotaConfig;
import org.apache.kafka.server.metrics.ClientMetricsConfigs;
import org.apache.kafka.storage.internals.log.LogConfig;

/**
 * Lists Kafka's settings, and validates many server.properties files in one JVM.
 *
 * <p>The first output line is a JSON object with the type, the default and the validator of each setting, by table.
 * Each input line is the text of a file as a JSON string. The program responds with one line: "accepted", "invalid" if
 * a value has the wrong type or range, or "conflict" if a later check of the broker's startup fails.
 */
public class SettingsOracle {
    public static void main(String[] arguments) throws Exception {
        var json = new ObjectMapper();
        System.out.println(json.writeValueAsString(Map.of(
                "broker", describe(KafkaConfig.configDef().configKeys()),
                "throttle", describe(QuotaConfig.brokerQuotaConfigs().configKeys()),
                "topic", describe(LogConfig.configKeys()),
                "group", describe(GroupConfig.CONFIG_DEF.configKeys()),
                "client-metrics", describe(ClientMetricsConfigs.configDef().configKeys()),
                "user", describe(QuotaConfig.userAndClientQuotaConfigs().configKeys()),
                "ip", describe(QuotaConfig.ipConfigs().configKeys()))));
        var files = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = files.readLine()) != null; ) {
            var properties = new Properties();
            properties.load(new StringReader(json.readValue(line, String.class)));
            System.out.println(verdict(properties));
        }
    }

    private static Map<String, Map<String, String>> describe(Map<String, ConfigDef.ConfigKey> keys) {
        var described = new TreeMap<String, Map<String, String>>();
        keys.forEach((name, key) -> {
            var fields = new TreeMap<String, String>();
            fields.put("type", key.type.name());
            fields.put("default", key.hasDefault() ? ConfigDef.convertToString(key.defaultValue, key.type) : null);
            fields.put("validator", key.validator == null ? "" : key.validator.toString());
            described.put(name, fields);
        });
        return described;
    }

    private static String verdict(Properties properties) {
        try {
            KafkaConfig.configDef().parse(properties);
        } catch (RuntimeException error) {
            return "invalid";
        }
        try {
            var config = KafkaConfig.fromProps(properties, false);
            // A broker makes these checks when it creates its LogManager.
            var topicDefaults = config.extractLogConfigMap();
            LogConfig.validateBrokerLogConfigValues(
                    topicDefaults, config.remoteLogManagerConfig().isRemoteStorageSystemEnabled());
            new LogConfig(topicDefaults);
            return "accepted";
        } catch (RuntimeException error) {
            return "conflict";
        }
    }
}
