internal import Configuration
internal import Model
internal import RequestDispatch
internal import ServerCore
internal import Telemetry
internal import WireMessages

/// The log levels of a node, exposed as BROKER_LOGGER configs (KIP-412). Changes are local to the node. They are not
/// stored in the metadata log and are lost on restart.
enum LoggerLevels {
    private static let resourceType: Int8 = 8
    /// The config source DYNAMIC_BROKER_LOGGER_CONFIG, which is reported for every level.
    private static let source: Int8 = 6
    private static let setOperation: Int8 = 0
    private static let deleteOperation: Int8 = 1

    static func describe(_ logging: Logging) -> [DescribeConfigsResponse
        .DescribeConfigsResourceResult]
    {
        logging.levels.map { logger in
            DescribeConfigsResponse.DescribeConfigsResourceResult(
                name: logger.name, value: logger.level.name, configSource: source)
        }
    }

    /// Applies the log level changes in `request` and returns the response. Returns nil if it has no logger resources.
    static func alter(
        _ request: IncrementalAlterConfigsRequest, _ scope: RequestScope
    ) -> IncrementalAlterConfigsResponse? {
        guard request.resources.contains(where: { $0.resourceType == resourceType }) else {
            return nil
        }
        let mayAlter = scope.access?.authorize(.alterConfigs) ?? true
        var response = IncrementalAlterConfigsResponse()
        response.responses = request.resources.map { resource in
            var result = IncrementalAlterConfigsResponse.AlterConfigsResourceResponse(
                errorMessage: nil, resourceType: resource.resourceType,
                resourceName: resource.resourceName)
            do throws(LevelChangeError) {
                let levels = try levels(resource, scope.shard.context.node, mayAlter: mayAlter)
                if !request.validateOnly {
                    for (name, level) in levels {
                        scope.shard.context.node.logging.setLevel(name, level)
                    }
                }
            } catch {
                result.errorCode = error.code
                result.errorMessage = error.reason
            }
            return result
        }
        return response
    }

    private struct LevelChangeError: Error {
        let code: ErrorCode
        let reason: String
    }

    /// Validates and returns the requested levels. A nil level removes the logger's override.
    private static func levels(
        _ resource: IncrementalAlterConfigsRequest.AlterConfigsResource, _ node: Node,
        mayAlter: Bool
    ) throws(LevelChangeError) -> [(name: String, level: LogLevel?)] {
        let id = Identifier(node: node.configuration.nodeID)
        guard resource.resourceType == resourceType else {
            throw LevelChangeError(
                code: .invalidRequest,
                reason: "A request that changes log levels cannot change other resources.")
        }
        guard mayAlter else {
            throw LevelChangeError(
                code: .clusterAuthorizationFailed, reason: "Authorization failed.")
        }
        guard resource.resourceName == id else {
            throw LevelChangeError(
                code: .invalidRequest,
                reason: "Node \(id) cannot change the loggers of node \(resource.resourceName). "
                    + "Send the request to that node.")
        }
        let known = Set(node.logging.levels.map(\.name))
        var levels: [(name: String, level: LogLevel?)] = []
        for config in resource.configs {
            guard [setOperation, deleteOperation].contains(config.configOperation) else {
                throw LevelChangeError(
                    code: .invalidRequest,
                    reason: "Log levels support only the SET and DELETE operations.")
            }
            guard known.contains(config.name) else {
                throw LevelChangeError(
                    code: .invalidConfig, reason: "Logger \(config.name) does not exist!")
            }
            if config.configOperation == setOperation {
                guard let level = LogLevel(name: config.value ?? "") else {
                    let all = LogLevel.allCases.map(\.name).joined(separator: ", ")
                    throw LevelChangeError(
                        code: .invalidConfig,
                        reason:
                            "Cannot set the log level of \(config.name) to \(config.value ?? "null"). "
                            + "The valid levels are \(all).")
                }
                levels.append((config.name, level))
            } else if config.name == Logging.root {
                throw LevelChangeError(
                    code: .invalidRequest,
                    reason:
                        "The level of the root logger cannot be removed. Set another level instead."
                )
            } else {
                levels.append((config.name, nil))
            }
        }
        return levels
    }
}
