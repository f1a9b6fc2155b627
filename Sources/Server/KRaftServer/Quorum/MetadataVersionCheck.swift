internal import InternalRecords
internal import Metadata

/// A check for metadata written by a newer version (KIP-1170). The node must not continue with such metadata, because
/// it could misinterpret the records.
///
/// A running node checks only `metadata.version` and `kraft.version`, which determine the format. A starting node
/// checks all finalized features.
package enum MetadataVersionCheck {
    /// Returns a description of the first finalized feature, by name, that is unknown or above its supported levels.
    /// Returns nil if there is none.
    package static func unsupportedFeature(among levels: [String: Int16]) -> String? {
        for (feature, level) in levels.sorted(by: { $0.key < $1.key }) where level > 0 {
            guard let known = BootstrapRecords.supported.first(where: { $0.name == feature }) else {
                return "\(feature) is \(level), but this version of Martlet lacks that feature"
            }
            guard level > known.levels.upperBound else { continue }
            return "\(feature) is \(level), but this version of Martlet supports up to "
                + "\(known.levels.upperBound)"
        }
        return nil
    }

    /// Returns a description of the first unsupported format level in `records`, or nil if there is none.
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
        let determinesFormat =
            feature == FeatureName.metadataVersion || feature == FeatureName.kraftVersion
        return determinesFormat ? unsupportedFeature(among: [feature: level]) : nil
    }
}
