"""Carries out the programs of habits.py in one of three ways, or as one of two code versions: `main.py SETTINGS`.

kit       Crane, or in the plain way what a program without it has; and the world that programs act on
parts     runs a body, with the parts that are about `data`, `timing`, the `outside`, the `unrecorded` and `versions`
scripts   the part that carries out an edit of edits.py
threads   runs a body as a turn
faults    switches safeguards of the SDK off
"""
