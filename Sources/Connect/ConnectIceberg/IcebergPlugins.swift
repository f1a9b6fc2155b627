package import ConnectAPI
internal import IcebergRecords

/// The Iceberg sink and its record transforms.
package enum IcebergPlugins {
    package static var all: [Plugin] { [.sink(IcebergSinkConnector.self)] + IcebergTransforms.all }
}
