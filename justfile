# What can be done here. `just` lists it; tests/run.sh does all of the checks.

default:
    @just --list

# Format the code.
fmt:
    cargo fmt

# Format, lints, documentation and dependencies.
lint:
    tests/run.sh lint

# Unit and integration tests, or these pieces or stages; `tests/run.sh --list` names them.
test *stages="unit integration":
    tests/run.sh {{stages}}

# The default and the lints, as in CI.
all:
    tests/run.sh default lint

# Every piece that has not passed on the present files.
release:
    tests/run.sh release

# The files of a release, in target/dist; see docs/develop/release.md.
dist *options:
    release/build.sh {{options}}

# Rewrite what is generated: docs/reference/metrics.md, docs/reference/configuration.md, snapshots.
update:
    cargo build --examples
    UPDATE_EXPECT=1 cargo test --lib --test it

# Licences, sources and duplicate versions of dependencies.
deny:
    tests/run.sh deny

# The benchmarks of a binary; see docs/reference/performance.md.
bench binary *parts:
    benches/run.sh {{binary}} {{parts}}

# A thousand kills and a hundred power cuts; see docs/develop/testing.md.
crash:
    CRASH_ROUNDS=1000 cargo test --profile fast --test crash -- --nocapture kill
    POWERCUT_PROFILE=fast tests/powercut.sh 120

# Ten thousand worlds; see docs/develop/testing.md.
worlds seeds="10000":
    WORLD_SEEDS={{seeds}} cargo test --profile fast -p rollcall-scheduler tests::world

# Whether the worlds find the bugs planted by tests/mutants; see docs/develop/testing.md.
mutants:
    tests/mutants.sh
