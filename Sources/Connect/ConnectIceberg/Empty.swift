// The sources of ConnectIceberg replace this file.
