// The sources of IcebergFormat replace this file.
