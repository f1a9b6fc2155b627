import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Base64;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;

/**
 * Runs many invocations of Kafka's tools in one JVM.
 *
 * <p>Each input line holds a main class and its arguments. Each output line holds the exit status, the standard output
 * and the standard error of that invocation. Fields are separated by spaces, and all but the status are in Base64.
 */
public class ToolServer {
    private static final BlockingQueue<Integer> STATUS = new LinkedBlockingQueue<>();

    public static void main(String[] arguments) throws Exception {
        var requests = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        var responses = System.out;
        var output = new ByteArrayOutputStream();
        var errors = new ByteArrayOutputStream();
        System.setIn(new ByteArrayInputStream(new byte[0]));
        System.setOut(new PrintStream(output, true, StandardCharsets.UTF_8));
        System.setErr(new PrintStream(errors, true, StandardCharsets.UTF_8));
        interceptExit();
        for (String line; (line = requests.readLine()) != null; ) {
            var words = Arrays.stream(line.split(" ", -1))
                .map(word -> new String(Base64.getDecoder().decode(word), StandardCharsets.UTF_8))
                .toArray(String[]::new);
            output.reset();
            errors.reset();
            var thread = new Thread(() -> STATUS.add(invoke(words)), "main");
            thread.setDaemon(true);
            thread.start();
            int status = STATUS.take();
            var encoder = Base64.getEncoder();
            responses.println(status + " " + encoder.encodeToString(output.toByteArray()) + " "
                + encoder.encodeToString(errors.toByteArray()));
        }
    }

    private static int invoke(String[] words) {
        try {
            var main = Class.forName(words[0]).getMethod("main", String[].class);
            main.invoke(null, (Object) Arrays.copyOfRange(words, 1, words.length));
            return 0;
        } catch (ReflectiveOperationException error) {
            System.err.print("Exception in thread \"main\" ");
            (error instanceof InvocationTargetException ? error.getCause() : error).printStackTrace();
            return 1;
        }
    }

    /** Makes Kafka's Exit.exit report the status and block its thread, because the caller expects no return. */
    private static void interceptExit() throws ReflectiveOperationException {
        Class<?> exit;
        try {
            exit = Class.forName("org.apache.kafka.common.utils.internals.Exit");
        } catch (ClassNotFoundException beforeKafka44) {
            exit = Class.forName("org.apache.kafka.common.utils.Exit");
        }
        var procedure = Class.forName(exit.getName() + "$Procedure");
        Class<?>[] interfaces = {procedure};
        var handler = Proxy.newProxyInstance(exit.getClassLoader(), interfaces, (self, method, args) -> {
            STATUS.add((Integer) args[0]);
            Thread.currentThread().join();
            return null;
        });
        exit.getMethod("setExitProcedure", procedure).invoke(null, handler);
    }
}
