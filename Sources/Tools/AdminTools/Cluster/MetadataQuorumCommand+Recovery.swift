internal import ClientRuntime
internal import Diagnostics
internal import Health
internal import Metadata
internal import Model
internal import ToolKit

/// The `confirm-recovery` subcommand. After a lost controller quorum has been recovered, the metadata may be outdated,
/// so the brokers suspend retention and compaction. This subcommand lets the brokers delete records again
/// (docs/design/quorum.md).
extension MetadataQuorumCommand {
    static func confirmRecovery(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) {
        guard !arguments.has("bootstrap-controller") else {
            throw .usage("confirm-recovery examines the brokers, so it needs --bootstrap-server")
        }
        let admin = try await host.admin(arguments)
        let brokers = try await BalancerClient.registeredBrokers(admin)
        let responses = await concurrently(brokers.filter { !$0.isFenced }.map(\.id).sorted()) {
            broker throws(ClientError) in try await admin.observeNode(broker)
        }
        let confirmation = RecoveryConfirmation(responses.compactMap(\.result.value))
        for case (let broker, .failure(let error)) in responses {
            host.output.error("Warning: Broker \(broker.rawValue) cannot be examined: \(error)")
        }
        guard let reader = confirmation.examined.min() else {
            guard responses.allSatisfy({ $0.result.value != nil }), !responses.isEmpty else {
                throw .failed("Nothing was confirmed, because brokers could not be examined.")
            }
            host.output.line("No running broker is waiting for the confirmation of a recovery.")
            return await admin.close()
        }
        guard confirmation.unservedRecords.isEmpty || arguments.has("allow-data-loss") else {
            throw .failed(
                "Brokers have set aside records that may exist nowhere else: "
                    + confirmation.unservedRecords.joined(separator: "; ")
                    + ". After the confirmation, these records expire. Restore or discard them with "
                    + "`martlet set-aside` on those brokers' machines, or add --allow-data-loss. Nothing was changed."
            )
        }
        let remaining = try await hold(onBroker: reader, admin).confirmed(
            for: confirmation.examined, among: brokers.map(\.id))
        if !arguments.has("dry-run") {
            let name = DeletionHold.configName
            let change = remaining.configValue.map { ConfigChange.set(name, $0) } ?? .delete(name)
            try await requireSuccess(
                await admin.alterConfigs(of: .init(.broker, ""), [change], through: reader))
        }
        host.output.line(
            (arguments.has("dry-run") ? "DRY RUN of confirming" : "Confirmed")
                + " the recovery. These brokers resume deleting records: \(brokerIDList(confirmation.examined))."
        )
        if !remaining.brokers.isEmpty {
            host.output.line(
                "These brokers were not examined, and delete no records until you repeat this command "
                    + "while they run: \(brokerIDList(remaining.brokers)).")
        }
        await admin.close()
    }

    private static func hold(onBroker broker: BrokerID, _ admin: Admin) async throws(ToolFailure)
        -> DeletionHold
    {
        let described = try await requireSuccess(
            await admin.describeConfigs(
                [.init(.broker, Identifier(node: broker))], keys: [DeletionHold.configName]))
        let entry = described.flatMap(\.entries).first { $0.name == DeletionHold.configName }
        guard let entry, entry.source == .dynamicDefaultBroker else {
            throw .failed(
                "Broker \(broker.rawValue) does not return the cluster-wide value of \(DeletionHold.configName). "
                    + "Delete any value that is set for that broker alone, and run this command again."
            )
        }
        return DeletionHold(configValue: entry.value)
    }
}
