// Plug-ins define their settings with `ConfigKey` and `ConfigDefinition`.
@_exported public import Settings
