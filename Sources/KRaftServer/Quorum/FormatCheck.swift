internal import InternalRecords
internal import Metadata

/// A check for metadata written by a newer version (KIP-1170). The node must not continue with such metadata, because
/// it could misinterpret the records.
///
/// The check covers only `metadata.version` and `kraft.version`, which determine the format. Other features are checked
/// by the components that implement them.
enum FormatCheck {
    /// Returns a description of the first unsupported feature level in `records`, or nil if there is none.
    static func newness(of records: [MetadataRecord]) -> String? {
        for record in records {
            guard case .featureLevel(let level) = record else { continue }
            if let newness = newness(of: level.name, at: level.featureLevel) { return newness }
        }
        return nil
    }

    static func newness(of feature: String, at level: Int16) -> String? {
        guard feature == FeatureName.metadataVersion || feature == FeatureName.kraftVersion,
            let known = BootstrapRecords.supported.first(where: { $0.name == feature })?.levels,
            level > known.upperBound
        else { return nil }
        return "\(feature) is \(level), but this version of Martlet supports up to \(known.upperBound)"
    }
}
