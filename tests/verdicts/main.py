"""Plays the table to each deployment, side by side, each in a process and a network namespace."""

import argparse
import shutil
import signal
import subprocess
import sys
import time
from fnmatch import fnmatchcase
from pathlib import Path

from deployment import KINDS, SINGLE, Deployment
from harness import UNREACHABLE, Failure
from lab import ROOT
from readers import Look
from table import TABLE

WORK = ROOT / "target/tmp/verdicts"

# The daemon that is stopped, and for how long. As the first to start, it sends a cluster's messages.
RESTARTED, ABSENCE = "d1", 20

# For so long after its start, a second ring or a false end has time to show. The rule needs as long.
AFTERMATH = 60


class Play:
    def __init__(self, lab, patience):
        self.lab, self.patience = lab, patience
        # What has differed from the table, by the row's name and the place.
        self.failures = {}

    def differences(self, rows, compare):
        look = Look(self.lab)
        return {
            (row.name, where): says
            for row in rows
            for where, says, is_right in compare(look, row)
            if not is_right
        }

    def agree(self, when, rows, compare, patience=None):
        """Waits until one look finds nothing wrong. What has failed earlier is not waited for."""
        deadline = time.monotonic() + (self.patience if patience is None else patience)
        while True:
            is_last = time.monotonic() >= deadline
            try:
                wrong = self.differences(rows, compare)
                if is_last or wrong.keys() <= self.failures.keys():
                    break
            except UNREACHABLE as error:
                if is_last:
                    raise Failure(f"{when}: {error!r}") from error
            self.lab.require_all_to_run()
            time.sleep(2)
        self.lab.note(f"{when}: {len(wrong)} differences")
        for key, says in wrong.items():
            self.failures.setdefault(key, []).append(f"{when}: {says}")

    def run(self):
        lab, rows = self.lab, self.lab.rows
        recovering = [row for row in rows if row.recovers]
        later = [row.after_the_restart() for row in rows]

        lab.note("the outages begin")
        began = time.monotonic()
        lab.begin_outages()
        # A restart starts the rule's minute anew, so it is only waited for afterwards.
        self.agree("in the outage", rows, lambda look, row: look.everything(row, must_fire=False))
        before = {row.name: Look(lab).history(row) for row in rows}

        lab.stop(RESTARTED)
        stopped = time.monotonic()
        lab.note(f"{RESTARTED} has stopped")
        lab.mend(*(target for row in recovering for target in lab.failing_targets(row)))
        time.sleep(ABSENCE)
        absence = time.monotonic() - stopped
        lab.start_daemon(RESTARTED)
        returned = time.monotonic()
        lab.note(f"{RESTARTED} is back")

        def is_bounded(look, row):
            """However slow the machine is, the daemon cannot have seen more of the outage."""
            return look.downtime(RESTARTED, row, time.monotonic() - began - absence + 1)

        def is_over(look, row):
            outages = look.outages(RESTARTED, row)
            yield f"outages at {RESTARTED}", outages, any(it.startswith("was") for it in outages)

        listed = [row for row in recovering if row.reads == "down"]
        self.agree("after the recovery", listed, is_over)
        self.agree("after the recovery", listed, is_bounded, patience=0)
        time.sleep(max(0, returned + AFTERMATH - time.monotonic()))
        self.agree("after the restart", later, lambda look, row: look.everything(row, must_fire=True))
        self.agree("without a result", rows, Look.notices)
        self.agree("over all", rows, lambda look, row: look.past(row, before[row.name]), patience=0)

        if lab.kind != SINGLE:
            lab.stop("etcd", signal.SIGKILL)
            self.agree("without etcd", later, Look.public_without_etcd)

    def report(self):
        for row in self.lab.rows:
            wrong = {where: it for (name, where), it in self.failures.items() if name == row.name}
            print(f"{'FAIL' if wrong else 'ok':5} {self.lab.kind}/{row.name}")
            if wrong:
                print(f"      | expected: reads {row.reads}, chat {row.chat}, pages for [{row.pages}]")
            for where, lines in wrong.items():
                print(f"      | {where}, {'; '.join(lines)}")


def play(options):
    """One deployment, in this process."""
    kind = options.play
    rows = [row for row in TABLE if fnmatchcase(row.name, options.rows)]
    try:
        with Deployment(options.binary, WORK / kind, kind, rows) as lab:
            outages = Play(lab, options.patience)
            outages.run()
            outages.report()
    except Failure as failure:
        sys.exit(f"FAIL  {kind}: {failure}")
    sys.exit(bool(outages.failures))


def start(kind):
    shutil.rmtree(WORK / kind, ignore_errors=True)
    (WORK / kind).mkdir(parents=True)
    command = [ROOT / "tests/netns.sh", sys.executable, "-u", __file__, *sys.argv[1:], "--play", kind]
    with (WORK / kind / "play.log").open("w") as log:
        # As in the drill: in a session of its own, it gets its own share of the CPUs.
        return subprocess.Popen(command, stdout=log, stderr=log, start_new_session=True)


def main(options):
    running, failed = {}, []
    try:
        for kind in dict.fromkeys(options.kinds or KINDS):
            running[kind] = start(kind)
        for kind, process in running.items():
            failed += [kind] * bool(process.wait())
            # All but the messages that were received, of which there are many.
            lines = (WORK / kind / "play.log").read_text().splitlines()
            print(f"--- {kind}", *(it for it in lines if " -> " not in it), sep="\n")
    finally:
        for process in running.values():
            process.terminate()
        for process in running.values():
            process.wait()
    if failed:
        sys.exit(f"failed: {', '.join(failed)}; the logs are in {WORK}")


def arguments():
    parser = argparse.ArgumentParser(prog="tests/verdicts/run.sh", description=__doc__)
    parser.add_argument("binary", type=lambda path: Path(path).resolve())
    parser.add_argument("kinds", nargs="*", metavar="DEPLOYMENT", help=" or ".join(KINDS))
    parser.add_argument("--rows", default="*", metavar="PATTERN", help="only these rows")
    parser.add_argument("--patience", type=int, default=240, metavar="SECONDS", help="for each step")
    parser.add_argument("--play", help=argparse.SUPPRESS)
    options = parser.parse_intermixed_args()
    if not options.binary.is_file():
        parser.error(f"there is no {options.binary}")
    if not set(options.kinds) <= set(KINDS):
        parser.error(f"the deployments are: {' '.join(KINDS)}")
    if not any(fnmatchcase(row.name, options.rows) for row in TABLE):
        parser.error(f"the rows are: {' '.join(row.name for row in TABLE)}")
    return options


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    given = arguments()
    (play if given.play else main)(given)
