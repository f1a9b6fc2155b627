internal import InternalRecords
internal import Metadata

/// A check for metadata written by a newer version (KIP-1170). The node must not continue with such metadata, because
/// it could misinterpret the records.
///
/// The check covers only `metadata.version` and `kraft.version`, which determine the format. Other features are checked
/// by the components that implement them.
enum MetadataVersionCheck {
    /// Returns a description of the first unsupported feature level in `records`, or nil if there is none.
    static func unsupportedFeature(of records: [MetadataRecord]) -> String? {
        for record in records {
            guard case .featureLevel(let level) = record else { continue }
            if let problem = unsupportedFeature(of: level.name, at: level.featureLevel) {
                return problem
            }
        }
        return nil
    }

    static func unsupportedFeature(of feature: String, at level: Int16) -> String? {
        guard feature == FeatureName.metadataVersion || feature == FeatureName.kraftVersion,
            let known = BootstrapRecords.supported.first(where: { $0.name == feature })?.levels,
            level > known.upperBound
        else { return nil }
        return
            "\(feature) is \(level), but this version of Martlet supports up to \(known.upperBound)"
    }
}
