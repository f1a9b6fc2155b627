// Manages delegation tokens with Kafka's Admin: Tokens ACTION WORD NAME=VALUE…, where the pairs are client properties.
// `issue` creates a token for the owner WORD, or for the caller, with the renewer `rob`, and prints its ID and HMAC.
// `look` prints the owner and requester of each visible token. `renew` and `expire` take the HMAC as WORD. On failure,
// the program prints the exception's class.

import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.CreateDelegationTokenOptions;
import org.apache.kafka.clients.admin.ExpireDelegationTokenOptions;
import org.apache.kafka.clients.admin.RenewDelegationTokenOptions;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.utils.SecurityUtils;

public class Tokens {
    private static final long HOUR = 3_600_000;

    private static String play(Admin admin, String action, String of) throws Exception {
        switch (action) {
            case "issue" -> {
                var options = new CreateDelegationTokenOptions().maxLifetimeMs(2 * HOUR)
                    .renewers(List.of(new KafkaPrincipal("User", "rob")));
                if (!of.isEmpty()) options.owner(SecurityUtils.parseKafkaPrincipal(of));
                var token = admin.createDelegationToken(options).delegationToken().get();
                var info = token.tokenInfo();
                Main.expect(info.maxTimestamp() - info.issueTimestamp() == 2 * HOUR, info);
                Main.expect(info.expiryTimestamp() - info.issueTimestamp() == HOUR, info);
                return info.tokenId() + " " + token.hmacAsBase64String();
            }
            case "look" -> {
                var tokens = admin.describeDelegationToken().delegationTokens().get();
                return String.join(",", tokens.stream()
                    .map(it -> it.tokenInfo().owner() + " " + it.tokenInfo().tokenRequester()).sorted().toList());
            }
            case "renew" -> {
                var options = new RenewDelegationTokenOptions().renewTimePeriodMs(HOUR / 2);
                long end = admin.renewDelegationToken(Base64.getDecoder().decode(of), options).expiryTimestamp().get();
                long left = end - System.currentTimeMillis();
                Main.expect(left > HOUR / 3 && left < HOUR / 2 + 60_000, left);
                return "done";
            }
            case "expire" -> {
                var options = new ExpireDelegationTokenOptions().expiryTimePeriodMs(-1);
                admin.expireDelegationToken(Base64.getDecoder().decode(of), options).expiryTimestamp().get();
                return "done";
            }
            default -> throw new IllegalArgumentException(action);
        }
    }

    public static void main(String[] arguments) throws Exception {
        Map<String, Object> settings = new HashMap<>();
        for (int n = 2; n < arguments.length; n++) {
            String[] pair = arguments[n].split("=", 2);
            settings.put(pair[0], pair[1]);
        }
        try (var admin = Admin.create(settings)) {
            System.out.println(play(admin, arguments[0], arguments[1]));
        } catch (ExecutionException failure) {
            System.out.println(failure.getCause().getClass().getSimpleName());
        }
    }
}
