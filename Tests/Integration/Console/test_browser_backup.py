"""The state of the backup on the web console's start page."""

from support.cluster import PORT_BASE, Cluster
from support.console.browser import BrowserTestCase
from support.console.console_data import SINGLE_NODE
from support.storage.backups import BackupTestCase


class BackupState(BackupTestCase, BrowserTestCase):
    def test_the_start_page_shows_the_newest_restore_point_and_what_the_backup_lacks(self):
        address = f"127.0.0.1:{PORT_BASE + 90}"
        cluster = self.start(Cluster(1, **SINGLE_NODE, **{"console.backup.url": f"http://{address}"}))
        cluster.create_topic("orders", 7)
        user = ["--entity-type=users", "--entity-name=ada", "--add-config=SCRAM-SHA-256=[password=p]"]
        self.tool("configs", "--bootstrap-server", cluster.bootstrap, "--alter", *user)
        self.start_backup(cluster, "--http-listener", address)
        self.next_point()
        self.open(cluster)
        self.browser.shows(self.path, ".figures")
        figures = self.browser.text(".figures")
        self.assertRegex(figures, r"(?i)Newest restore point\s+[^\n]+ ago")
        self.assertRegex(figures, r"(?i)Partitions in the backup\s+7\b")
        self.browser.shows("The SCRAM credentials of ada are not in the backup")
