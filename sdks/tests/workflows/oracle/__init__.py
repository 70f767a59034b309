"""Checks that code which cancels, races and times out means in Crane what it means in its language.

    generator ──> program ──> plain ──> trace ──> trial ──> referee ──> difference ──> shrinker ──> report
                                │                   │
                              rules               stage

An interpreter in each language (apps/oracle, and typescript/test/cases/oracle) carries out a program with the
language's own constructs. In the *plain* run, its calls are bare futures, and a virtual clock ends them. `rules` has
all that Crane is meant to add to the language. The result is a *trace*: a list of *moves*, such as "this step returns"
or "this signal arrives", each with what the program does until it blocks again.

A *trial* makes the same moves in Crane, where nothing ends by itself: bodies wait at gates, and timers are far away.
It makes a move only when the one before has had all its consequences, so the speed of the machine decides no race.
The one limit is that a trial has to reach a call's timeout within `node_clock.JUMP_SECONDS`.

To add a construct, name it in `programs.CONSTRUCTS` and write it in the interpreter. An option of steps goes into
`programs.step`, the workers' `call` and the rule that it changes. What somebody does to a run from outside is an
event of the program, with a rule, and an action of the trial. The bodies of steps are in the workers. A new
rule also gets a way to switch it off, in `controls`.

The package `ledger` lets such programs pay, and looks for second payments.
"""
