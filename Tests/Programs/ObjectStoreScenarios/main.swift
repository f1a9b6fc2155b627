// Serves the operations of the object store at the URL in the first argument to
// Tests/Integration/TieredStorage/test_object_store.py.
// Each line of standard input is a request in JSON, and each line of standard output is its response.
//
//     {"operation": "write", "key": "…", "file": "…", "createOnly": true, "failsAt": 100}   -> {}
//     {"operation": "read", "key": "…", "start": 0, "end": 10}                              -> {"bytes": Base64}
//     {"operation": "delete", "key": "…"}                                                   -> {}
//     {"operation": "list", "prefix": "…", "countLimit": 10}        -> {"objects": [[key, size, time], …]}
//
// A failed operation returns {"error": kind, "message": "…"}.

import Bytes
import Model
import ObjectAccess
import ObjectStore
import Platform
import Ports
import Synchronization
import TextFormats

/// The content of a file in pieces of an odd size. It fails once it has reached the position `failsAt`.
final class FileContent: ObjectContent {
    private let file: any File
    private let failsAt: Int64
    private let position = Mutex<Int64>(0)

    init(_ path: String, failsAt: Int64?) throws {
        file = try LinuxFileSystem().open(path, .read)
        self.failsAt = failsAt ?? .max
    }

    func nextPiece() throws(ObjectStorageError) -> SharedBytes? {
        let start = position.withLock { $0 }
        guard start < failsAt else { throw ObjectStorageError(.unreadableContent, "injected") }
        do {
            let piece = try file.read(at: start, count: 1_000_003)
            position.withLock { $0 += Int64(piece.count) }
            return piece.isEmpty ? nil : piece
        } catch {
            throw ObjectStorageError(.unreadableContent, error.description)
        }
    }
}

func wait<Value: Sendable>(for request: (@escaping ThreadedObjectStore.Completion<Value>) -> Void)
    throws
    -> Value
{
    let outcome = ConditionMonitor<Result<Value, ObjectStorageError>?>(nil)
    request { result in outcome.changeAndWakeAll { $0 = result } }
    return try outcome.wait { $0 }.get()
}

func respond(to request: JSONValue, with store: ThreadedObjectStore) throws -> JSONValue {
    let key = request["key"]?.string ?? ""
    func number(_ name: String) -> Int64? { request[name]?.number?.int64 }
    switch request["operation"]?.string {
    case "write":
        let content = try FileContent(request["file"]?.string ?? "", failsAt: number("failsAt"))
        let mode: ObjectWriteMode = request["createOnly"]?.bool == true ? .createOnly : .overwrite
        try wait { store.write(key, content: content, mode: mode, completion: $0) }
    case "read":
        let range = (number("start") ?? 0)..<(number("end") ?? 1 << 30)
        return ["bytes": try wait { store.read(key, range: range, completion: $0) }.base64]
    case "delete": try wait { store.delete(key, completion: $0) }
    default:
        let prefix = request["prefix"]?.string ?? ""
        let limit = Int(number("countLimit") ?? 10_000)
        let objects = try wait { store.listAll(prefix: prefix, countLimit: limit, completion: $0) }
        let rows: [JSONValue] = objects.map {
            .array([.string($0.key), .integer($0.size), .integer($0.modificationTime.rawValue)])
        }
        return ["objects": rows]
    }
    return [:]
}

var location = try ObjectStoreLocation(url: CommandLine.arguments[1])
if case .s3(var bucket) = location {
    bucket.partSize = S3Location.partSizes.lowerBound
    location = .s3(bucket)
}
let store = ThreadedObjectStore(location) { HostProcess.writeError($0 + "\n") }
while let line = readLine() {
    var response: JSONValue
    do {
        response = try respond(to: JSONValue(parsing: line), with: store)
    } catch let error as ObjectStorageError {
        response = ["error": "\(error.kind)", "message": error.description]
    }
    try StandardStreams.write(SharedBytes(utf8: response.text() + "\n"))
}
