internal import Bytes
internal import ConnectAPI
internal import IcebergCatalog
internal import Platform
internal import Ports
internal import TextFormats
internal import ToolKit

/// The exclusive right to write to a destination. The file `martlet-copy.properties` there names the source, the
/// state directory that has written last, and the tables and columns that the flags have hidden.
///
/// A file lock excludes other processes from a directory. In a bucket, the owner holds a lease: it rewrites the file
/// every few seconds, and another state directory may take over only after the file has stayed unchanged.
final class DestinationClaim {
    private static let renewalInterval = Duration.seconds(5)
    private static let leaseDuration = Duration.seconds(20)
    private static let formatVersion = "1"

    private let context: CopyContext
    private let location: String
    private let file: SharedFile
    private var lock: (any DirectoryLock)?
    /// The file's contents, as this process has last read or written them.
    private var stored: Properties?
    private var nextRenewal = Duration.zero

    /// The ID of the state that has written to the destination last, or nil if none has.
    var stateID: String? { stored?["state"] }

    private var destination: Destination { context.plan.destination }

    /// Throws if the destination belongs to another database, or if another copy is writing to it.
    ///
    /// - Parameter stateID: The ID of the state that this process has locked, or nil if it has no state.
    init(_ context: CopyContext, stateID: String?) throws {
        self.context = context
        location = context.plan.destination.claimLocation
        file = try SharedFile(at: location, settings: context.plan.sinkSettings, context: context)
        if destination.isLocal { try lockDirectory() }
        stored = try read()
        guard let stored else { return }
        guard stored["version"] == Self.formatVersion else {
            throw ToolFailure.failed("\(location) is corrupt, or has a newer format.")
        }
        guard stored["source"] == context.plan.source.identity else {
            throw ToolFailure.failed(
                "\(destination.location) holds the copy of \(stored["source"] ?? ""). Choose another destination. "
                    + "If that database has only moved, delete \(location), and its tables are copied again."
            )
        }
        if let original = stored["location"], original != destination.location {
            throw ToolFailure.failed(
                "This copy was made in \(original), and cannot be moved, because Iceberg stores absolute paths. Move "
                    + "it back, or end it by running --remove with \(original), and start a new copy."
            )
        }
        guard stored["lease"] != nil, stored["state"] != stateID else { return }
        let deadline = context.uptime + Self.leaseDuration
        while context.uptime < deadline {
            try context.sleep(for: .seconds(1))
            guard try read() == stored else { throw inUse }
        }
    }

    /// Returns true if a copy has claimed the destination. This method creates nothing.
    static func exists(_ context: CopyContext) throws -> Bool {
        try SharedFile(
            at: context.plan.destination.claimLocation, settings: context.plan.sinkSettings,
            context: context
        ).read() != nil
    }

    private var inUse: ToolFailure {
        .failed("Another martlet copy is writing to \(destination.location). Stop it first.")
    }

    private func lockDirectory() throws {
        let files = LinuxFileSystem(readableBy: .everyone)
        do throws(FileError) {
            try files.createDirectory(destination.location, withParents: true)
            lock = try files.lock(destination.location)
        } catch {
            throw error.kind == .locked
                ? inUse
                : ToolFailure.failed("\(destination.location) cannot be used: \(error.reason)")
        }
    }

    /// Throws if the flags lack a name that an earlier run has hidden, because one forgotten flag would publish the
    /// values.
    func checkKeepsNamesHidden() throws {
        let earlier = stored?["hidden"]?.split(separator: ",").map(String.init) ?? []
        let forgotten = earlier.filter { !context.plan.selection.hiddenNames.contains($0) }
        guard !forgotten.isEmpty else { return }
        throw ToolFailure.failed(
            "An earlier run of this copy has excluded or masked \(forgotten.joined(separator: ", ")). Repeat its "
                + "flags. To copy these values now, delete the line 'hidden' from \(location).")
    }

    /// Makes a state the destination's writer.
    func assign(to stateID: String) throws { try write(stateID: stateID) }

    /// Renews the lease on a bucket. Throws a `ToolFailure` if another copy has taken over.
    func renewIfDue() throws {
        guard !destination.isLocal, let stateID, context.uptime >= nextRenewal else { return }
        try write(stateID: stateID)
    }

    /// Ends the lease, so that another state directory need not wait for it.
    func release(using context: CopyContext) throws {
        defer { lock.take()?.release() }
        guard var next = stored, next["lease"] != nil else { return }
        let file = try SharedFile(
            at: location, settings: context.plan.sinkSettings, context: context)
        guard try file.read() == SharedBytes(utf8: next.text) else { return }
        next["lease"] = nil
        try file.replace(with: SharedBytes(utf8: next.text))
    }

    private func write(stateID: String) throws {
        nextRenewal = context.uptime + Self.renewalInterval
        var next = Properties([
            "version": Self.formatVersion, "source": context.plan.source.identity, "state": stateID,
            "machine": context.plan.machine, "location": destination.location,
        ])
        let hidden = context.plan.selection.hiddenNames.sorted()
        if !hidden.isEmpty { next["hidden"] = hidden.joined(separator: ",") }
        if !destination.isLocal { next["lease"] = String(LinuxEntropy().next()) }
        let bytes = SharedBytes(utf8: next.text)
        if stored == nil {
            guard try file.create(with: bytes) else { throw inUse }
        } else {
            // Only the state is compared, because a renewal that has failed may have been applied.
            guard try read()?["state"] == self.stateID else { throw inUse }
            try file.replace(with: bytes)
        }
        stored = next
    }

    private func read() throws -> Properties? {
        try file.read().map { try Properties(parsing: String(decoding: $0.array, as: UTF8.self)) }
    }
}
