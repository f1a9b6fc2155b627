package import Model
internal import TextFormats

/// A failure of a backup, a verification or a restore. The description is a complete message for the user.
package struct BackupError: Error, Hashable, Sendable, CustomStringConvertible {
    package enum Kind: Hashable, Sendable {
        /// A backup object is missing or corrupt.
        case damagedObject
        /// The encryption key is wrong, missing or not needed.
        case wrongKey
        /// Another version of Martlet wrote the backup, in a format that this version cannot read.
        case unknownFormat
        /// Another process writes to the same location.
        case fenced
        case other
    }

    package let kind: Kind
    package let description: String

    package init(_ description: String, kind: Kind = .other) {
        self.kind = kind
        self.description = description
    }

    /// True if the error means that one backup object is damaged or has an unknown format. The restore points in
    /// earlier objects are not affected.
    package var isUnreadableObject: Bool { kind == .damagedObject || kind == .unknownFormat }

    /// Returns the error for a backup object whose content is invalid.
    package static func corrupt(_ object: ObjectName, _ cause: String) -> BackupError {
        BackupError("The object \(object) is corrupt: \(cause).", kind: .damagedObject)
    }

    package static func missing(_ object: ObjectName) -> BackupError {
        BackupError("The object \(object) is missing.", kind: .damagedObject)
    }

    /// Returns this error with an added sentence that names the nearest usable restore point. Pass `.none` as `time` if
    /// no restore point is usable.
    package func naming(nearestPoint time: Timestamp) -> BackupError {
        let advice =
            time == .none
            ? "No earlier point of this chain can be restored."
            : "The nearest point that can be restored is --time \(time.iso8601)."
        return BackupError("\(description) \(advice)", kind: kind)
    }
}
