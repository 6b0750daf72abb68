"""What the Python tests and benchmarks share. A folder that imports it has a link `harness` to this one."""
