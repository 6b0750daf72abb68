"""tests/run.sh, with stand-ins for the stages and the installer."""

import re
import signal
import subprocess
from pathlib import Path

from project import Project

# A stage does what the variable of its name says.
STAGES = """
if [[ $1 == --list ]]; then
    echo 'default 1 one build the first'
    echo 'default 1 two - the second'
    echo 'default 2 three - the third'
    echo 'long 1 four - the fourth'
    exit
fi
echo "$1" >>"$TOP/calls"
eval "${!1-}"
"""
DEFAULT = ["build", "one", "two", "three"]


class Run(Project):
    def setUp(self):
        super().setUp()
        self.copy("tests/run.sh")
        self.script(self.root / "tests/stages.sh", STAGES)
        self.script(self.root / "tests/install.sh", '[[ $1 == build ]] || eval "${setup-}"')
        (self.root / ".gitignore").write_text("target\n")
        self.call("git", "init")
        author = "-c", "user.name=test", "-c", "user.email=test@localhost"
        self.call("git", *author, "commit", "--allow-empty", "--message=first")

    def test_a_phase_runs_side_by_side_and_ends_before_the_next(self):
        self.call("mkfifo", self.top / "pipe")
        self.call(
            "tests/run.sh",
            one='echo >"$TOP/pipe"; sleep 1; touch "$TOP/ended"',
            two='read -r <"$TOP/pipe"',
            three='test -e "$TOP/ended"',
        )
        self.assertCountEqual(self.calls(), DEFAULT)

    def test_the_summary_has_the_cpu_time_of_a_stage_with_its_children(self):
        burn = "python3 -c 'import time\nwhile time.process_time() < 1.1: pass'; true"
        said = self.call("tests/run.sh", "two", "three", two=burn, three="sleep 2")
        seconds = dict(re.findall(r"(?m)^(two|three) +ok .* (\d+) s$", said))
        self.assertGreaterEqual(int(seconds["two"]), 1)
        self.assertEqual(seconds["three"], "0")

    def test_it_goes_on_after_a_stage_has_failed(self):
        said = self.call("tests/run.sh", status=1, one="exit 3")
        self.assertCountEqual(self.calls(), DEFAULT)
        self.assertIn("to repeat: tests/run.sh one\n", said)

    def test_it_stops_if_the_installer_or_the_build_fails(self):
        said = self.call("tests/run.sh", "two", status=1, setup="echo the remedy; exit 1")
        self.assertIn("the remedy", said.split("in all")[1])
        self.assertEqual(self.calls(), [])
        self.call("tests/run.sh", status=1, build="exit 1")
        self.assertEqual(self.calls(), ["build"])

    def test_which_skips_are_failures(self):
        refused, missing = (f"echo NOT {it}: why; exit 77" for it in ("TESTED", "INSTALLED"))
        self.assertIn("two: NOT INSTALLED: why", self.call("tests/run.sh", "two", two=missing))
        self.call("tests/run.sh", "two", two=refused, CI="true")
        self.call("tests/run.sh", "two", status=1, two=missing, CI="true")
        self.call("tests/run.sh", "--strict", "two", status=1, two=refused)
        said = self.call("tests/run.sh", "long", status=1, four=refused)
        self.assertIn("four: NOT TESTED: why", said)

    def test_a_release_runs_what_has_not_passed_on_these_files(self):
        def release():
            self.calls()
            self.call("tests/run.sh", "release")
            return self.calls()

        self.call("tests/run.sh", "long")
        self.call("tests/run.sh", "one", "two")
        self.assertCountEqual(release(), DEFAULT)
        self.assertEqual(release(), [])
        self.call("tests/run.sh", "long", status=1, four="exit 1")
        self.assertEqual(release(), ["four"])
        (self.root / "uncommitted").write_text("")
        self.assertCountEqual(release(), [*DEFAULT, "four"])

    def test_a_piece_has_not_passed_if_the_files_have_changed_meanwhile(self):
        self.call("tests/run.sh", "long", four="touch changed")
        self.assertEqual(list((self.root / "target/test-passes").iterdir()), [])

    def test_a_signal_ends_the_stages(self):
        self.call("mkfifo", self.top / "pipe")
        stage = {"two": 'echo $$ >"$TOP/pipe"; exec sleep 3600'}
        with subprocess.Popen(
            ["tests/run.sh", "two"],
            cwd=self.root,
            env=self.environment | stage,
            stdout=subprocess.DEVNULL,
        ) as run:
            process = (self.top / "pipe").read_text().strip()
            run.send_signal(signal.SIGTERM)
        self.assertEqual(run.returncode, 130)
        self.assertFalse(Path("/proc", process).exists())
