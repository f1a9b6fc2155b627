internal import CTLS
internal import Model
internal import Platform
internal import Ports

/// The checks that keep an endpoint from loading stores with which its peers could not connect. Kafka has them in
/// `SslFactory`, `CertificateEntries` and `SslEngineValidator`.
extension TLSConfigSnapshot {
    /// Checks that endpoints with these settings accept each other's certificates.
    func validateOwnCertificate() throws(TLSError) {
        guard unsafe ctls_verify_own_certificate(context) != 0 else {
            if let expiresAt, expiresAt <= SystemClock.wall() {
                throw TLSError(
                    "ssl.keystore: this node's certificate, or a certificate that has signed it, has expired. Write "
                        + "a renewed certificate to the key store. The node's data is intact.")
            }
            throw TLSError(
                "ssl.truststore: the trust store does not trust this node's own certificate, so "
                    + "nodes with these settings would reject each other. Add the CA that signed "
                    + "the certificate to the trust store.")
        }
        // The only controller of a cluster is never a client, so its certificate may be for servers only.
        if settings.role == .interBroker { try validateHandshakeWithItself() }
    }

    /// Checks that these stores can replace the previous stores while the peers keep theirs (KIP-226).
    ///
    /// - Parameter isStoredChange: True if these settings are dynamic configs that have already been stored. They may
    ///   be several valid changes ahead of `previous`, because a node starts with the stores of `server.properties`.
    func validateReplacement(after previous: TLSConfigSnapshot, isStoredChange: Bool)
        throws(TLSError)
    {
        guard (settings.keyStore == nil) == (previous.settings.keyStore == nil) else {
            throw TLSError("ssl.keystore: a key store cannot be added or removed at run time")
        }
        guard isStoredChange || settings.trustStore == nil || previous.settings.trustStore != nil
        else {
            throw TLSError(
                "ssl.truststore: a trust store cannot be added at run time. Set it in "
                    + "server.properties, and restart the node.")
        }
        guard settings.keyStore != nil else { return }
        let now = SystemClock.wall()
        guard isValid(at: now) || !previous.isValid(at: now) else {
            throw TLSError(
                "ssl.keystore: the new certificate has expired or is not valid yet. Check the dates of its "
                    + "chain, and this machine's clock.")
        }
        try validateNames(after: previous)
        guard hasKeyUsageOfRole || !previous.hasKeyUsageOfRole else {
            throw TLSError(
                "ssl.keystore: peers would reject the key usage of the new certificate. Issue a "
                    + "certificate that allows digitalSignature and "
                    + (settings.role == .client ? "clientAuth." : "serverAuth."))
        }
        // Stores that are already unusable, such as an expired certificate, must not prevent their own replacement.
        guard settings.role == .controller || settings.role == .interBroker,
            previous.handshakeFailure(withServer: previous) == nil
        else { return }
        try validateHandshakeWithItself()
        if !isStoredChange { try validateHandshakes(with: previous) }
    }

    private func isValid(at now: Timestamp) -> Bool {
        guard let validFrom, let expiresAt else { return true }
        return validFrom <= now && now < expiresAt
    }

    private var hasKeyUsageOfRole: Bool {
        unsafe ctls_has_key_usage(context, settings.role == .client ? 0 : 1) != 0
    }

    /// Checks that the certificate keeps the subject and the alternative names of the previous certificate (KIP-978).
    private func validateNames(after previous: TLSConfigSnapshot) throws(TLSError) {
        if !settings.allowsDNChanges,
            unsafe ctls_has_same_subject(context, previous.context) == 0
        {
            throw TLSError(
                "ssl.keystore: the certificate's subject would change from "
                    + "\(previous.subject ?? "(none)") to \(subject ?? "(none)"). "
                    + "Set ssl.allow.dn.changes=true to allow this.")
        }
        if !settings.allowsSANChanges, unsafe ctls_retains_alt_names(context, previous.context) == 0
        {
            throw TLSError(
                "ssl.keystore: the new certificate lacks subject alternative names (SANs) of the "
                    + "current one. Set ssl.allow.san.changes=true to allow this.")
        }
    }

    // MARK: Trial handshakes

    /// Checks that this node can connect in both directions to nodes that still have the previous stores.
    private func validateHandshakes(with previous: TLSConfigSnapshot) throws(TLSError) {
        guard
            let cause = handshakeFailure(withServer: previous)
                ?? previous.handshakeFailure(withServer: self)
        else { return }
        throw TLSError(
            "ssl.keystore, ssl.truststore: a trial handshake between the new and the current settings "
                + "failed (\(cause)), so the other nodes would lose their connection to this node. To "
                + "change the CA, add it to the trust stores of all nodes, then replace the "
                + "certificates, and remove the old CA last.")
    }

    private func validateHandshakeWithItself() throws(TLSError) {
        guard let cause = handshakeFailure(withServer: self) else { return }
        throw TLSError(
            "ssl.keystore: a trial handshake failed (\(cause)), so nodes with these settings would "
                + "reject each other. Issue a certificate that allows serverAuth, and also "
                + "clientAuth unless ssl.client.auth is none.")
    }

    /// Runs a handshake in memory, as a client of `server`. Returns the cause of the failure, or nil after a success.
    private func handshakeFailure(withServer server: TLSConfigSnapshot) -> String? {
        defer { withExtendedLifetime((self, server)) {} }
        // SAFETY: the snapshots own the contexts, and `text` frees the returned string.
        var cause: UnsafeMutablePointer<CChar>? = nil
        let status = unsafe ctls_try_handshake(
            context, server.context, server.clientAuthMode, &cause)
        return status != 0 ? nil : unsafe TLSStream.text(cause) ?? "out of memory"
    }
}
