"""The chaos matrix: one fault in the middle of one operation, judged by clients outside the cluster.

    tests/run chaos matrix --rounds N --seed S

schedule.py     derives the rounds from the seed
workload.py     the cluster, its VMs and their clients
operations.py   what the administrator does in a round
faults.py       what goes wrong meanwhile
judge.py        pure functions that measure outages and recognize the guarantee's exception
run.py          plays the rounds, and replaces the cluster after a failed one
report.py       the results as text
command.py      the command line

A new operation or fault is a function and a row in the table of its module.
"""
