internal import ConnectPostgres
internal import Model
internal import Platform
internal import ToolKit

extension ConnectCommand {
    private static let conversionTimeoutMilliseconds: Int64 = 600_000

    /// Converts a PostgreSQL connector's replication slot to pgoutput. `path` is the connector's configuration file.
    /// The command connects directly to the database, and needs no worker.
    func convertSlot(file path: String) async throws(ToolFailure) {
        let settings = try ConnectorFile(path).settings
        let variables = settings.filter {
            $0.key.hasPrefix("database.") && $0.value.hasPrefix("${")
        }
        if let name = variables.keys.min() {
            throw .failed(
                "The setting \(name) refers to a config provider, which only a worker can resolve. "
                    + "Use a copy of the file in which the variable is replaced with its value.")
        }
        let limit = try arguments.number(Flag.timeout.name, in: 1...Int64(Int32.max))
        let deadline =
            SystemClock.monotonic() + .milliseconds(limit ?? Self.conversionTimeoutMilliseconds)
        do {
            let conversion = try SlotConversion(properties: settings)
            var reported: SlotConversion.Progress?
            while true {
                let progress = try conversion.advance()
                if progress != reported {
                    host.output.line(Self.describe(progress, slot: conversion.slot))
                }
                reported = progress
                if progress == .converted { return }
                guard SystemClock.monotonic() < deadline else { break }
                await pause(for: .seconds(1))
            }
        } catch {
            throw .failed("\(error)")
        }
        throw .failed("The wait timed out, and the slot is unchanged. Run the command again.")
    }

    private static func describe(_ progress: SlotConversion.Progress, slot: String) -> String {
        switch progress {
        case .waitingForEarlierChanges:
            "The slot \(slot) has changes from before the publication existed. Waiting until Debezium has confirmed "
                + "them. Keep Debezium running, and change a captured row if the database is idle."
        case .waitingForConnectorToStop:
            "The slot \(slot) is ready for the conversion. Stop the Debezium connector now."
        case .converted:
            "The slot \(slot) uses pgoutput, and has kept its position. Set plugin.name=pgoutput before you start "
                + "Debezium again. Martlet uses pgoutput by default."
        }
    }
}
