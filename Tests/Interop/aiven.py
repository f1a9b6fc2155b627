"""The settings with which Kafka and Martlet share a directory as the remote storage of Aiven's plug-in.

AIVEN_TIERED_STORAGE_HOME is a directory that contains the jar files of the plug-in's core and of its file system back
end.
"""

import os
import unittest

from support.storage.tiering import aiven_settings, tiering_settings

HOME = os.environ.get("AIVEN_TIERED_STORAGE_HOME", "")
required = unittest.skipUnless(HOME, "AIVEN_TIERED_STORAGE_HOME is not set")


def broker_settings(bucket, brokers):
    return {
        **tiering_settings(brokers),
        **aiven_settings(),
        "remote.log.storage.manager.class.path": os.path.join(HOME, "*"),
        "remote.log.metadata.manager.listener.name": "PLAINTEXT",
        "rsm.config.storage.backend.class": "io.aiven.kafka.tieredstorage.storage.filesystem.FileSystemStorage",
        "rsm.config.storage.root": bucket,
        "rsm.config.key.prefix": "cluster/",
    }
