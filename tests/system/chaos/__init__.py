"""Chaos test: real agents, guards, libvirtds and VMs under random faults.

    tests/run chaos --faults N --seed S

schedule.py   derives the faults from the seed
faults.py     the cluster with skewed clocks, and the injection of each fault
watch.py      a process that polls all QEMU processes every few milliseconds
history.py    finds pauses, failovers and violations in the watcher's output
writer.py     writes to the catalog, and checks that acknowledged writes survive
run.py        connects these parts
report.py     the results, as JSON and as text
matrix/       another mode, which injects faults during operations such as a drain

The checks for duplicate VMs read /proc, and do not rely on the agents' reports.
"""
