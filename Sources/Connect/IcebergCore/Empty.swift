// The sources of IcebergCore replace this file.
