internal import Bytes
public import InternalRecords
public import Metadata
public import Model

/// A change to one SCRAM credential (KIP-554).
public enum ScramAlteration: Sendable {
    case remove(ScramCredentialKey)
    /// Sets a SCRAM credential. The metadata record contains the keys derived from the password.
    case set(UserScramCredentialRecord)

    var key: ScramCredentialKey {
        switch self {
        case .remove(let key): key
        case .set(let record): ScramCredentialKey(user: record.name, mechanism: record.mechanism)
        }
    }

    fileprivate var record: MetadataRecord {
        switch self {
        case .remove(let key):
            return .removeUserScramCredential(
                RemoveUserScramCredentialRecord(name: key.user, mechanism: key.mechanism))
        case .set(let record): return .userScramCredential(record)
        }
    }
}

extension Controller {
    /// The maximum length of a SCRAM salt in bytes. Clients generate salts of about 20 bytes.
    static let saltCountMax = 1024

    /// Handles AlterUserScramCredentials. The changes for one user apply atomically. The response lists each user once,
    /// sorted by name, with that user's first error if there was one.
    public mutating func alterScramCredentials(
        _ alterations: [ScramAlteration]
    ) -> ControllerResult<[(user: Identifier, error: ControllerError?)]> {
        var draft = draft
        let named = DuplicateDetector(alterations.map(\.key))
        var errors: [Identifier: ControllerError] = [:]
        for alteration in alterations where errors[alteration.key.user] == nil {
            do throws(ControllerError) {
                try check(alteration)
                if named.isRepeated(alteration.key) {
                    throw ControllerError(
                        .duplicateResource,
                        "A user credential cannot be altered twice in the same request")
                }
            } catch {
                errors[alteration.key.user] = error
            }
        }
        for alteration in alterations where errors[alteration.key.user] == nil {
            draft.append(alteration.record)
        }
        let users = Set(alterations.map(\.key.user)).sorted()
        return ControllerResult(draft.records, users.map { ($0, errors[$0]) })
    }

    private func check(_ alteration: ScramAlteration) throws(ControllerError) {
        guard image.metadataVersion.hasScramCredentials else {
            throw ControllerError(
                .unsupportedVersion, "The current metadata.version does not support SCRAM")
        }
        guard !alteration.key.user.isEmpty else {
            throw ControllerError(.unacceptableCredential, "Username must not be empty")
        }
        guard ScramMechanism(rawValue: alteration.key.mechanism) != nil else {
            throw ControllerError(.unsupportedSaslMechanism, "Unknown SCRAM mechanism")
        }
        switch alteration {
        case .remove(let key):
            guard image.scramCredentials.contains(key) else {
                throw ControllerError(
                    .resourceNotFound, "Attempt to delete a user credential that does not exist")
            }
        case .set(let record):
            let allowed = ScramMechanism.iterations
            guard allowed.contains(record.iterations) else {
                let amount = record.iterations < allowed.lowerBound ? "few" : "many"
                throw ControllerError(
                    .unacceptableCredential,
                    "Too \(amount) iterations: \(record.iterations). The allowed range is "
                        + "\(allowed.lowerBound) to \(allowed.upperBound).")
            }
            guard record.salt.count <= Self.saltCountMax else {
                throw ControllerError(
                    .unacceptableCredential, "The salt must not exceed \(Self.saltCountMax) bytes")
            }
        }
    }
}
