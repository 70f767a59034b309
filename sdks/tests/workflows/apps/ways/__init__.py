"""Carries out the programs of habits.py in one of three ways: `main.py SETTINGS`.

kit       Crane, or in the plain way what a program without it has; and the world that programs act on
parts     runs a body, with the parts that are about `data`, `timing`, the `outside` and `versions`
faults    switches safeguards of the SDK off
"""
