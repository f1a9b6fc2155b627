internal import Bytes
public import Model
public import Ports
internal import TextFormats

/// The `.kafka_cleanshutdown` marker file, which indicates that all logs in the directory were closed cleanly (Kafka's
/// `CleanShutdownFileHandler`). Startup reads and removes it before any write. A clean shutdown creates it last.
public struct CleanShutdownFile: Sendable {
    public static let name = ".kafka_cleanshutdown"

    /// The contents of the clean shutdown marker file.
    public struct Marker: Hashable, Sendable {
        /// The broker epoch at shutdown (KIP-966), or -1 if the file contains none.
        public let brokerEpoch: BrokerEpoch
    }

    private let file: AtomicFile

    public init(in directory: String, on fileSystem: any FileSystem) {
        file = AtomicFile(fileSystem: fileSystem, path: PathName.join(directory, Self.name))
    }

    /// Reads the clean shutdown marker. Returns nil after an unclean shutdown.
    public func read() throws(LogError) -> Marker? {
        try file.read().map { Marker(brokerEpoch: Self.epoch(in: $0.utf8 ?? "")) }
    }

    /// Reads the clean shutdown marker and removes it durably, so that a later crash is detected. Returns nil after an
    /// unclean shutdown. A marker with unparsable contents still indicates a clean shutdown, but has no broker epoch.
    public func take() throws(LogError) -> Marker? {
        guard let mark = try read() else { return nil }
        try onDisk { () throws(FileError) in
            try file.fileSystem.remove(file.path)
            try file.fileSystem.syncDirectory(file.directory)
        }
        return mark
    }

    /// Writes the clean shutdown marker durably.
    public func write(brokerEpoch: BrokerEpoch) throws(FileError) {
        let text = "{\"version\":0,\"brokerEpoch\":\(brokerEpoch.rawValue)}"
        try file.replace(with: SharedBytes(utf8: text))
    }

    private static func epoch(in text: String) -> BrokerEpoch {
        do {
            return try JSONValue(parsing: text)["brokerEpoch"]?.number?.int64.map {
                BrokerEpoch($0)
            } ?? .none
        } catch {
            return .none
        }
    }
}
