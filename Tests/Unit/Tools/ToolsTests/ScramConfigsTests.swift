import Bytes
import ClientRuntime
import Model
import Testing

@testable import AdminTools
@testable import ToolKit

@Suite("The configs tool for SCRAM credentials")
struct ScramConfigsTests {
    private func credentials(_ text: String) throws -> [String] {
        let changes = try ConfigCommand.parseAddedConfigs(text)
        #expect(try ScramConfigs.areCredentialChanges(changes))
        return try ScramConfigs.credentials(changes, salt: { [1, 2, 3] }).map {
            switch $0 {
            case .set(let mechanism, let password, let salt, let iterations):
                "\(mechanism) \(password) \(iterations) \(salt.count)"
            case .delete(let mechanism): "\(mechanism)"
            }
        }
    }

    @Test func `a SCRAM credential is parsed into its password and iteration count`() throws {
        #expect(
            try credentials(
                "SCRAM-SHA-256=[iterations=8192,password=a,b=c],SCRAM-SHA-512=[password=x]")
                == ["sha256 a,b=c 8192 3", "sha512 x 4096 3"])
        #expect(try credentials("SCRAM-SHA-256=password=x") == ["sha256 x 4096 3"])
    }

    @Test(
        arguments: [
            "[]", "[password=]", "x", "[iterations=8192]", "[iterations=,password=x]",
            "[iterations=4095,password=x]", "[iterations=16385,password=x]",
            "[iterations=99999999999,password=x]", "[salt=x,password=x]",
        ])
    func `a malformed SCRAM credential is rejected`(value: String) {
        #expect(throws: ToolFailure.self) { try credentials("SCRAM-SHA-256=\(value)") }
    }

    @Test func `SCRAM credentials and quotas cannot be altered in the same command`() throws {
        #expect(try !ScramConfigs.areCredentialChanges([.set("producer_byte_rate", "1")]))
        #expect(try ScramConfigs.areCredentialChanges([.delete("SCRAM-SHA-512")]))
        #expect(throws: ToolFailure.self) {
            try ScramConfigs.areCredentialChanges([
                .delete("SCRAM-SHA-512"), .delete("producer_byte_rate"),
            ])
        }
    }
}
