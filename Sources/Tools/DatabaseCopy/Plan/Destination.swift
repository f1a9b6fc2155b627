internal import ObjectAccess
internal import Platform
internal import Ports
internal import TextFormats
internal import ToolKit

/// The directory or the prefix in a bucket that holds a copy.
struct Destination: Sendable {
    /// An absolute path without symbolic links, or an `s3://` location without parameters and without a final slash.
    let location: String
    /// The catalog properties that the URL's parameters or the AWS variables determine.
    private(set) var properties: [String: String] = [:]

    var isLocal: Bool { location.hasPrefix("/") }
    /// The file of the `DestinationClaim`.
    var claimLocation: String { location + "/martlet-copy.properties" }

    var missingCopy: ToolFailure {
        .failed("There is no copy of this database in \(location). Check the destination.")
    }

    init(_ text: String, environment: [String: String]) throws(ToolFailure) {
        guard text.firstRange(of: "://") != nil else {
            location = try Self.absolutePath(text)
            return
        }
        let parsed: ObjectStoreLocation
        do { parsed = try ObjectStoreLocation(url: text) } catch {
            throw .usage("DESTINATION must be a directory or an s3:// URL. \(error)")
        }
        switch parsed {
        case .directory(let path): location = try Self.absolutePath(path)
        case .s3(let bucket):
            location = String("s3://\(bucket.bucket)/\(bucket.prefix)".dropLast())
            properties["s3.endpoint"] =
                bucket.endpoint ?? environment["AWS_ENDPOINT_URL_S3"]
                ?? environment["AWS_ENDPOINT_URL"]
            properties["client.region"] = bucket.region
            properties["s3.path-style-access"] = bucket.usesPathStyle.map { String($0) }
        }
    }

    /// Returns the value of `CopyPlan.machine` in the claim on a directory, or nil if the directory has no claim.
    func storedMachine() throws -> String? {
        let files = LinuxFileSystem()
        guard files.exists(claimLocation) else { return nil }
        return try Properties(parsing: files.propertiesText(of: claimLocation))["machine"] ?? ""
    }

    /// Returns the same path for each spelling of a directory, whether or not the directory and its parents exist.
    static func absolutePath(_ path: String) throws(ToolFailure) -> String {
        guard !path.isEmpty else { throw .usage("A directory's name must not be empty.") }
        let files = LinuxFileSystem()
        var (existing, missing) = (path.split(separator: "/"), [Substring]())
        func joined() -> String {
            (path.hasPrefix("/") ? "/" : "./") + existing.joined(separator: "/")
        }
        while !files.exists(joined()), let last = existing.popLast() {
            guard last != ".." else { throw .usage("\(path) leads through a missing directory.") }
            if last != "." { missing.insert(last, at: 0) }
        }
        do {
            let parts = try files.canonicalPath(joined()).split(separator: "/") + missing
            return "/" + parts.joined(separator: "/")
        } catch {
            throw .failed("\(path) cannot be used: \(error.reason)")
        }
    }
}
