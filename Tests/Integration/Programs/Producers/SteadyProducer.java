import java.util.Properties;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** The Java producer of client_failover.py, which describes the arguments and the output. */
public final class SteadyProducer {
    private static final long INTERVAL_MS = 20;

    private SteadyProducer() {}

    public static void main(String[] arguments) throws Exception {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", arguments[0]);
        for (int index = 3; index < arguments.length; index++) {
            String[] setting = arguments[index].split("=", 2);
            settings.put(setting[0], setting[1]);
        }
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        int partitions = Integer.parseInt(arguments[2]);
        // The program ends when a write to its output fails, which happens when the harness has exited.
        while (!System.out.checkError()) {
            for (int index = 0; index < partitions; index++) {
                int partition = index;
                producer.send(new ProducerRecord<>(arguments[1], partition, null, "x"), (metadata, error) ->
                    System.out.println(partition + " " + (error == null ? "ok" : error)));
            }
            Thread.sleep(INTERVAL_MS);
        }
        System.exit(0);
    }
}
