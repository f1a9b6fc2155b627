import Platform
import Ports
import Testing

@testable import Networking

@Suite("JKS stores")
struct JavaKeyStoreTests {
    @Test func `a store from keytool is decrypted, and any truncation or changed byte is detected`()
        throws
    {
        let certificates = try TestCertificateAuthority()
        try certificates.run(
            "keytool -genkeypair -keyalg EC -dname CN=a -storetype JKS -keystore a.jks "
                + "-storepass store-secret -keypass key-secret")
        let bytes = try LinuxFileSystem().bytes(of: "\(certificates.path)/a.jks")
        let store = try JavaKeyStore(bytes, password: "store-secret")
        #expect(try store.identitiesPEM(keyPassword: "key-secret").count == 1)
        #expect(throws: TLSError.self) { try store.identitiesPEM(keyPassword: "store-secret") }
        for index in bytes.indices {
            var changed = bytes
            changed[index] ^= 0xFF
            #expect(throws: TLSError.self) { try JavaKeyStore(changed, password: "store-secret") }
            #expect(throws: TLSError.self) {
                try JavaKeyStore(Array(bytes[..<index]), password: nil)
            }
            // Without a password there is no integrity check, so the key parser sees the changed byte too.
            #expect(throws: TLSError.self) {
                try JavaKeyStore(changed, password: nil).identitiesPEM(keyPassword: "wrong")
            }
        }
    }
}
