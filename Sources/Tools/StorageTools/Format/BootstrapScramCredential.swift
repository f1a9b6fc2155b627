package import Bytes
internal import Cryptography
package import InternalRecords
internal import Model
package import ToolKit

/// A SCRAM credential from `--add-scram`, such as `SCRAM-SHA-256=[name=ann,password=secret]`, which is stored at format
/// time (KIP-900). Nodes that authenticate to each other with SCRAM need credentials before the cluster is running.
package struct BootstrapScramCredential {
    package let record: UserScramCredentialRecord

    static let syntaxHelp =
        "SCRAM-SHA-256=[name=ann,iterations=4096,password=…], or instead of the password "
        + "salt=\"…\",saltedpassword=\"…\" in base64"

    /// Parses one value of `--add-scram`.
    ///
    /// - Parameter newSalt: Generates a salt for a password that is given without one.
    package init(_ text: String, newSalt: () -> SharedBytes) throws(ToolFailure) {
        let parts = text.split(separator: "=", maxSplits: 1)
        guard parts.count == 2, let mechanism = ScramMechanism(name: String(parts[0])),
            parts[1].hasPrefix("["), parts[1].hasSuffix("]")
        else { throw .failed("--add-scram must have the form \(Self.syntaxHelp)") }
        let fields = try Self.fields(parts[1].dropFirst().dropLast())
        guard let name = fields["name"], !name.isEmpty else {
            throw .failed("You must supply 'name' to add-scram")
        }
        record = try Self.record(of: name, mechanism, fields, newSalt)
    }

    /// Parses fields such as `name=ann,password=secret`. Values may be quoted.
    private static func fields(_ text: Substring) throws(ToolFailure) -> [String: String] {
        let known = ["name", "password", "iterations", "salt", "saltedpassword"]
        var fields: [String: String] = [:]
        for part in text.split(separator: ",") {
            let pair = part.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard pair.count == 2, known.contains(String(pair[0])),
                fields[String(pair[0])] == nil
            else { throw .failed("--add-scram must have the form \(syntaxHelp)") }
            var value = pair[1]
            if value.count >= 2, value.hasPrefix("\""), value.hasSuffix("\"") {
                value = value.dropFirst().dropLast()
            }
            fields[String(pair[0])] = String(value)
        }
        return fields
    }

    private static func record(
        of name: String, _ mechanism: ScramMechanism, _ fields: [String: String],
        _ newSalt: () -> SharedBytes
    ) throws(ToolFailure) -> UserScramCredentialRecord {
        let allowed = ScramMechanism.iterations
        let text = fields["iterations"] ?? "\(ScramDefaults.iterations)"
        guard let iterations = Int32(text), allowed.contains(iterations) else {
            throw .failed(
                "\(mechanism.name) takes \(allowed.lowerBound) to \(allowed.upperBound) iterations, "
                    + "not '\(text)'")
        }
        guard let salt = fields["salt"].map({ SharedBytes(base64: $0) }) ?? newSalt(), !salt.isEmpty
        else {
            throw .failed("'salt' of add-scram is not valid base64")
        }
        let given = try saltedPassword(fields)
        do throws(CryptographyError) {
            let password = fields["password"] ?? ""
            let salted =
                if let given { given } else {
                    try mechanism.saltedPassword(password, salt: salt, iterations: iterations)
                }
            let keys = try mechanism.keys(ofSaltedPassword: salted)
            return UserScramCredentialRecord(
                name: Identifier(name), mechanism: mechanism.rawValue, salt: salt,
                storedKey: keys.storedKey, serverKey: keys.serverKey, iterations: iterations)
        } catch {
            throw .failed(error.description)
        }
    }

    /// Returns the decoded `saltedpassword` field, or nil if the credential has a plaintext password.
    private static func saltedPassword(
        _ fields: [String: String]
    ) throws(ToolFailure) -> SharedBytes? {
        switch (fields["password"], fields["saltedpassword"]) {
        case (let password?, nil) where !password.isEmpty: return nil
        case (nil, let text?) where fields["salt"] != nil:
            guard let bytes = SharedBytes(base64: text), !bytes.isEmpty else {
                throw .failed("'saltedpassword' of add-scram is not valid base64")
            }
            return bytes
        default:
            throw .failed(
                "You must supply one of 'password' or 'saltedpassword' to add-scram, the latter with "
                    + "its 'salt'")
        }
    }
}
