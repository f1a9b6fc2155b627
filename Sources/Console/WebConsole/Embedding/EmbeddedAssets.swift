/// The files of the web console. `AssetGeneratorPlugin` embeds them when the module is built.
public enum EmbeddedAssets {
    /// Returns the contents of a file, or nil if there is no such file.
    ///
    /// - Parameter path: A path relative to the `Assets` folder, or `vendor/chart.js`.
    public static func text(of path: String) -> String? { literal(path) }
}
