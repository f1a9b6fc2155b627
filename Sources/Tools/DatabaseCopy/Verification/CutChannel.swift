internal import Bytes
internal import ConnectVerification
internal import Platform
internal import Ports
internal import TextFormats
internal import ToolKit

/// The two files in the state directory through which a verification requests a cut from the running copy.
///
/// The verification holds the lock of their folder. The copy ignores a request without that lock or after its expiry,
/// so neither a killed nor a suspended verification can halt the copy.
struct CutChannel {
    struct Message: Equatable {
        /// A random ID, which the response repeats.
        var id: String
        var request: CutRequest
        /// The wall-clock time in milliseconds at which the request ends.
        var expiry: Int64
    }

    private let files = LinuxFileSystem(readableBy: .owner)
    private let folder: String
    /// The response that this process has written last.
    private var response: [String: String] = [:]

    init(_ state: StateDirectory) { folder = state.path + "/verification" }

    // MARK: The verification's side

    /// Returns nil if another verification has the lock.
    func lock() throws -> (any DirectoryLock)? {
        do throws(FileError) {
            try files.createDirectory(folder, withParents: true)
            return try files.lock(folder)
        } catch  where error.kind == .locked {
            return nil
        }
    }

    func send(_ message: Message) throws {
        let values = [
            "id": message.id, "expiry": String(message.expiry),
            "position": message.request.position, "snapshot": message.request.snapshot,
        ]
        try write(values.compactMapValues { $0 }, to: "request")
    }

    /// Returns nil until the copy has responded to the message.
    func state(of message: Message) throws -> CutRequest.State? {
        guard let response = try read("response"), response["id"] == message.id else { return nil }
        return response["state"].flatMap(CutRequest.State.init(rawValue:))
    }

    // MARK: The copy's side

    /// Passes the current request to the capture task, and writes the task's response.
    ///
    /// - Parameter cuts: The task's exchange, or nil while the task does not run.
    mutating func serve(_ cuts: CutExchange?, now: Int64) throws {
        guard files.exists(folder + "/request"), try LinuxDirectoryLock.isHeld(on: folder),
            let message = try read("request"), let id = message["id"],
            now < message["expiry"].flatMap({ Int64($0) }) ?? 0
        else {
            cuts?.withdrawRequest()
            return
        }
        let state = cuts?.request(
            CutRequest(position: message["position"], snapshot: message["snapshot"]))
        let current = ["id": id, "state": (state ?? .pending).rawValue]
        guard current != response else { return }
        try write(current, to: "response")
        response = current
    }

    func remove() throws { if files.exists(folder) { try files.removeTree(folder) } }

    private func read(_ name: String) throws -> Properties? {
        let path = "\(folder)/\(name)"
        return files.exists(path) ? try Properties(parsing: files.propertiesText(of: path)) : nil
    }

    private func write(_ values: [String: String], to name: String) throws {
        try StateDirectory.write(
            SharedBytes(utf8: Properties(values).text), to: "\(folder)/\(name)")
    }
}
