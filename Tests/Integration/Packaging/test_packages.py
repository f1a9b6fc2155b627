"""Tests the tarball, the Debian package and the wheel that `make dist` builds from the binary under test.

Tests/Distribution installs the same files on minimal systems.
"""

import glob
import os
import re
import shutil
import subprocess
import tempfile
import unittest

from support.cluster import BINARY, ROOT, run
from support.pages import BASE, Page, blocks, on_our_ports

TIMEOUT = 300
CHECK_PORTABILITY = os.path.join(ROOT, "docker", "packaging", "check_portability.py")


def output_of(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, **options)
    assert done.returncode == 0, f"{' '.join(command)} exited {done.returncode}\n{done.stdout}{done.stderr}"
    return done.stdout


def read(*path):
    with open(os.path.join(*path)) as file:
        return file.read()


def make_dist(binary, directory, *variables):
    environment = {name: value for name, value in os.environ.items() if not name.startswith("MAKE")}
    output_of("make", "dist", f"BINARY={binary}", f"DIST={directory}", *variables, cwd=ROOT, env=environment)


@unittest.skipUnless(shutil.which("dpkg-shlibdeps"), "dpkg-dev is not installed")
class PackageTests(Page):
    @classmethod
    def setUpClass(cls):
        scratch = tempfile.TemporaryDirectory(prefix="martlet-dist-")
        cls.addClassCleanup(scratch.cleanup)
        cls.dist = os.path.join(scratch.name, "dist")
        is_debug_build = "libswiftCore" in output_of("ldd", BINARY)
        make_dist(BINARY, cls.dist, *["SKIP_PORTABILITY_CHECK=1"] * is_debug_build)
        (cls.tarball,) = glob.glob(os.path.join(cls.dist, "*.tar.gz"))
        (cls.package,) = glob.glob(os.path.join(cls.dist, "*.deb"))
        (cls.wheel,) = glob.glob(os.path.join(cls.dist, "*.whl"))
        cls.version = run("version").stdout.split()[1]
        cls.root = os.path.join(scratch.name, "root")
        output_of("dpkg-deb", "--raw-extract", cls.package, cls.root)

    def write_test_config(self, source, destination):
        """Copies a configuration file, replacing its ports and its log directory with those of this test."""
        config, count = re.subn(r"(?m)^log\.dirs=.*$", f"log.dirs={self.directory}/data", on_our_ports(read(source)))
        self.assertEqual(count, 1)
        with open(destination, "w") as file:
            file.write(config)

    def assert_broker_serves_records(self, script, tools):
        """Starts a broker with `script`, then produces and consumes a record with the scripts in `tools`.

        Returns the broker's process."""
        process, output = self.background(["bash", "-euc", script])
        self.wait_for("broker start", process, output, lambda: "Kafka Server started" in read(output))
        topic = f"--bootstrap-server localhost:{BASE} --topic events"
        consumed = self.shell(
            f"{tools}/kafka-topics.sh --create {topic}\n"
            f"echo hello | {tools}/kafka-console-producer.sh {topic}\n"
            f"{tools}/kafka-console-consumer.sh {topic} --from-beginning --max-messages 1\n"
        )
        self.assertEqual(consumed, "Created topic events.\nhello\n")
        return process

    def test_sha256_checksums_match_the_tarball_the_debian_package_and_the_wheel(self):
        self.assertEqual(
            output_of("sha256sum", "--check", "SHA256SUMS", cwd=self.dist).splitlines(),
            [f"{os.path.basename(path)}: OK" for path in (self.tarball, self.package, self.wheel)],
        )

    def test_tarball_has_kafka_layout_and_runs_the_quickstart(self):
        (block,) = blocks("docs/install.md")["Tarball"]
        extract, start = block.split("\n", 1)
        os.symlink(self.tarball, os.path.join(self.directory, os.path.basename(self.tarball)))
        self.shell(extract)
        home = os.path.join(self.directory, f"martlet-{self.version}")
        self.assertEqual(sorted(os.listdir(home)), ["LICENSE", "NOTICE", "bin", "config", "lib", "share"])
        for name in run("reference", "names").stdout.split():
            self.assertEqual(os.readlink(os.path.join(home, "bin", name)), "martlet")
        for path in "man/man1/martlet-topics.1", "bash-completion/completions/martlet":
            self.assertNotEqual(read(home, "share", path), "")
        self.assertNotRegex(
            output_of("readelf", "--sections", "--wide", os.path.join(home, "bin", "martlet")), r"\.symtab|\.debug_info"
        )
        config = os.path.join(home, "config", "server.properties")
        self.write_test_config(config, config)
        self.assert_broker_serves_records(start, f"{home}/bin")

    def test_binary_and_bundled_libraries_need_no_symbol_newer_than_glibc_2_34(self):
        output_of("tar", "-xzf", self.tarball, "--strip-components=1", cwd=self.directory)
        libraries = glob.glob(os.path.join(self.directory, "lib", "martlet", "*"))
        done = subprocess.run([CHECK_PORTABILITY, BINARY, *libraries], capture_output=True, text=True)
        # Only a debug build links the Swift runtime and RE2 dynamically.
        debug_library = r"unexpected library lib(swift|Foundation|dispatch|BlocksRuntime|re2)"
        problems = [line for line in done.stderr.splitlines() if " needs " in line]
        self.assertEqual(bool(problems), done.returncode != 0, done.stderr)
        self.assertEqual([line for line in problems if not re.search(debug_library, line)], [])

    def test_make_dist_rejects_a_binary_with_a_newer_glibc_symbol_or_an_unexpected_library(self):
        binary, dist = os.path.join(self.directory, "martlet"), os.path.join(self.directory, "dist")
        # This program forwards to the binary under test, because `make dist` runs the binary to generate files.
        source = f"""
            #include <stdlib.h>
            #include <unistd.h>
            int main(int count, char **arguments) {{ arc4random(); return execv("{BINARY}", arguments); }}
        """
        output_of("gcc", "-x", "c", "-", "-o", binary, "-Wl,--no-as-needed", "-lre2", input=source)
        with self.assertRaises(AssertionError) as failure:
            make_dist(binary, dist)
        self.assertIn("martlet needs GLIBC_2.36 for arc4random, but the limit is GLIBC_2.34.", str(failure.exception))
        self.assertIn("martlet needs the unexpected library libre2.so", str(failure.exception))
        self.assertEqual(os.listdir(dist), [])

    def test_wheel_installs_the_executable_itself_with_its_libraries_and_the_pytest_plugin(self):
        (block,) = blocks("docs/install.md")["Python wheel"]
        os.symlink(self.wheel, os.path.join(self.directory, os.path.basename(self.wheel)))
        self.assertIn(f"Martlet {self.version}".lower(), self.shell(block).lower())
        self.assertRegex(self.wheel, rf"/martlet-{self.version}-py3-none-manylinux_2_34_\w+\.whl$")
        environment = os.path.realpath(os.path.join(self.directory, "venv"))
        executable = os.path.join(environment, "bin", "martlet")
        self.assertIn("$ORIGIN/../lib/martlet", output_of("readelf", "--dynamic", executable))
        self.assertIn("libmicrohttpd.so.12", os.listdir(os.path.join(environment, "lib", "martlet")))

        def python(code, **variables):
            return output_of(os.path.join(environment, "bin", "python"), "-c", code, env=variables).strip()

        locate = "import martlet.binary; print(martlet.binary.path())"
        self.assertEqual(python(locate), executable)
        self.assertEqual(python(locate, MARTLET_BINARY="/opt/martlet"), "/opt/martlet")
        plugins = "import importlib.metadata as m; print(*(each.value for each in m.entry_points(group='pytest11')))"
        self.assertEqual(python(plugins), "martlet.pytest_plugin")

    def test_debian_package_declares_version_dependencies_and_conffile(self):
        self.assertEqual(output_of("dpkg-deb", "--field", self.package, "Version").strip(), self.version)
        depends = output_of("dpkg-deb", "--field", self.package, "Depends")
        for name in "adduser", "libc6", "libdeflate", "liblz4", "libsnappy", "libssl", "libzstd", "zlib1g":
            self.assertIn(name, depends)
        self.assertEqual(
            read(self.root, "DEBIAN", "conffiles"), "/etc/martlet/backup.env\n/etc/martlet/server.properties\n"
        )
        output_of("md5sum", "--check", "DEBIAN/md5sums", cwd=self.root)
        for script in "postinst", "prerm", "postrm":
            output_of("sh", "-n", os.path.join(self.root, "DEBIAN", script))

    def test_debian_package_files_are_owned_by_root_and_exclude_the_data_directory(self):
        for line in output_of("dpkg-deb", "--contents", self.package).splitlines():
            self.assertEqual(line.split()[1], "root/root", line)
            self.assertRegex(line.split()[5], r"^\./($|etc/|lib/|usr/)")

    def test_service_command_starts_a_broker_with_an_empty_data_directory(self):
        unit = read(self.root, "lib/systemd/system/martlet.service")
        program, tool, config = re.search(r"(?m)^ExecStart=(.*)$", unit)[1].split()
        self.assertIn("\nStateDirectory=martlet\n", unit)
        self.assertIn("\nlog.dirs=/var/lib/martlet/data\n", read(self.root + config))
        self.write_test_config(self.root + config, os.path.join(self.directory, "server.properties"))
        self.assert_broker_serves_records(f"{self.root}{program} {tool} server.properties", f"{self.root}/usr/bin")

    def test_backup_service_command_writes_a_backup_from_which_the_documented_command_restores_the_node(self):
        self.write_test_config(self.root + "/etc/martlet/server.properties", f"{self.directory}/server.properties")
        start, tools = f"exec {self.root}/usr/bin/martlet server-start server.properties", f"{self.root}/usr/bin"
        node = self.assert_broker_serves_records(start, tools)
        unit = read(self.root, "lib/systemd/system/martlet-backup.service")
        settings = read(self.root + re.search(r"(?m)^EnvironmentFile=(.*)$", unit)[1])
        self.assertIn("\nStateDirectory=martlet-backup\n", unit)
        settings = on_our_ports(settings).replace("/var/lib/martlet-backup", f"{self.directory}/backup")
        settings = re.sub(r" --http-listener [\d.:]+", "", settings)
        self.shell(f"{settings}\n{self.root}{re.search(r'(?m)^ExecStart=(.*)$', unit)[1]} --once")
        node.terminate()
        node.wait(TIMEOUT)

        page = read(ROOT, "docs", "operations", "backup-deployments.md")
        restore = re.search(r"(?m)^ *sudo -u martlet (.*martlet restore .*)$", page)[1].replace("/etc/martlet/", "./")
        with open(os.path.join(self.directory, "backup.env"), "w") as file:
            file.write(settings)
        self.shell(f"rm -r data\nPATH={tools}:$PATH {restore}")
        process, output = self.background(["bash", "-euc", start])
        self.wait_for("broker start", process, output, lambda: "Kafka Server started" in read(output))
        topic = f"--bootstrap-server localhost:{BASE} --topic events"
        self.assertEqual(
            self.shell(f"{tools}/kafka-console-consumer.sh {topic} --from-beginning --max-messages 1"), "hello\n"
        )

    @unittest.skipUnless(shutil.which("systemd-analyze"), "systemd is not installed")
    def test_systemd_unit_file_passes_systemd_analyze_verify(self):
        for name in "martlet.service", "martlet-backup.service":
            unit = os.path.join(self.directory, name)
            with open(unit, "w") as file:
                # systemd-analyze checks that the program exists.
                file.write(read(self.root, "lib/systemd/system", name).replace("=/usr/", f"={self.root}/usr/"))
            done = subprocess.run(
                ["systemd-analyze", "verify", "--man=no", unit], capture_output=True, text=True, timeout=TIMEOUT
            )
            self.assertEqual(done.returncode, 0, done.stderr)
            # An unknown setting causes only a warning.
            self.assertNotIn(name, done.stderr)


if __name__ == "__main__":
    unittest.main(verbosity=2)
