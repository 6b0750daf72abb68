"""tests/install.sh, on a machine that has only a shell's tools. Nothing is run as root."""

import shutil

from project import Project

TOOLS = "awk bash cat comm cut dirname env grep mkdir nproc rm rmdir sed sort xargs echo"

AS_ROOT = """
as_root() {
    echo "$*" >>"$TOP/calls"
    [[ $1 != tee ]] || cat >/dev/null
    [[ $* != ${REFUSED-} ]]
}
"""

# Installing enables the unit of a new package. The user has enabled `own` before.
UNIT_FILES = """
unit_files() {
    [[ $# == 0 ]] || echo new.service
    echo own.service
}
"""


class Install(Project):
    def setUp(self):
        super().setUp()
        self.copy(*(f"tests/{it}.sh" for it in ("install", "stages", "debian", "environment/conda")))
        self.copy("tests/kubernetes/cluster.sh")
        self.replace_functions(AS_ROOT)
        self.programs = self.top / "bin"
        self.script(self.programs / "apt-get", "exit 1")
        for tool in TOOLS.split():
            (self.programs / tool).symlink_to(shutil.which(tool))
        self.environment["PATH"] = str(self.programs)

    def replace_functions(self, text):
        with (self.root / "tests/debian.sh").open("a") as file:
            file.write(text)

    def installations(self):
        return [it.split(" install ")[1] for it in self.calls() if " install " in it]

    def test_every_stage_says_what_it_needs(self):
        for row in self.call("tests/stages.sh", "--list").splitlines():
            self.assertTrue(self.call("tests/install.sh", "--list", row.split()[2]).strip())
        self.assertIn("no piece or stage", self.call("tests/install.sh", "x", status=2))

    def test_the_default_needs_no_database_no_nodes_and_no_go(self):
        needed = set(self.call("tests/install.sh", "--list", "default").split())
        self.assertLessEqual({"etcd", "conda:control-plane"}, needed)
        self.assertFalse(needed & {"mariadbd", "script:nodes", "conda:go", "npm"})

    def test_only_what_a_stage_lacks_is_installed_and_nothing_is_removed(self):
        self.script(self.programs / "promtool", "")
        self.call("tests/install.sh", "rules")
        options = "-y --no-install-recommends --no-remove --no-upgrade"
        self.assertEqual(self.installations(), [f"{options} prometheus-alertmanager"])

        self.script(self.programs / "amtool", "")
        self.call("tests/install.sh", "rules")
        self.assertEqual(self.calls(), [])

    def test_a_failure_stops_it_with_the_remedy(self):
        for refused in "*", "* install *":
            said = self.call("tests/install.sh", "deny", status=1, REFUSED=refused)
            self.assertIn("apt-get install --no-install-recommends python3", said)
            self.assertNotIn("cargo-deny", said)

    def test_a_failure_is_reported_also_where_errexit_is_off(self):
        text = "source tests/debian.sh; install_packages nginx-light || exit 9"
        self.call("bash", "-ec", text, status=9, REFUSED="* install *")

    def test_without_apt_it_names_the_packages(self):
        (self.programs / "apt-get").unlink()
        said = self.call("tests/install.sh", "rules", status=1)
        self.assertIn("Install what Debian calls prometheus prometheus-alertmanager", said)
        self.assertEqual(self.calls(), [])

    def test_only_new_units_are_disabled(self):
        self.replace_functions(UNIT_FILES)
        self.call("tests/install.sh", "rules")
        disabled = [it for it in self.calls() if it.startswith("systemctl")]
        self.assertEqual(disabled, ["systemctl disable -q new.service"])

    def test_without_conda_it_says_what_is_skipped_and_how_to_get_it(self):
        said = self.call("tests/install.sh", "deny")
        self.assertRegex(said, "NOT INSTALLED: cargo-deny, .* micromamba")

    def test_a_failure_of_conda_is_no_skip(self):
        self.script(self.programs / "micromamba", "exit 1")
        said = self.call("tests/install.sh", "deny", status=1)
        self.assertRegex(said, r"cargo-deny=\S+ could not be installed")
