import java.io.File;
import java.io.FileOutputStream;
import java.security.KeyStore;

/** Gives the key "own" of a PKCS12 store its own password, which keytool cannot do. Arguments: path, old, new. */
public class ChangeKeyPassword {
    public static void main(String[] arguments) throws Exception {
        char[] password = arguments[1].toCharArray();
        KeyStore store = KeyStore.getInstance(new File(arguments[0]), password);
        store.setKeyEntry(
            "own", store.getKey("own", password), arguments[2].toCharArray(), store.getCertificateChain("own"));
        try (var file = new FileOutputStream(arguments[0])) {
            store.store(file, password);
        }
    }
}
