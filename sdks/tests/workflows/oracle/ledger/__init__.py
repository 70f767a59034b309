"""Checks that random programs pay no claim twice unnoticed, whatever the bank, an operator and a deployment do.

    generator ──> program ──> trial ──> books ──> fault ──> shrinker ──> report
                                │
                            operator

The programs are the oracle's own, in which steps pay and each try of a `retry` makes equal calls. A *claim* is what
such calls pay: the places of the calls around them and their own, such as `0/3/5.1`. The workers are
`apps/oracle/payer` and its twin.

There is no plain run to compare with. A *trial* ends bodies and timers in the order of their ticks, and the *operator*
carries out the program's events and answers its questions. The *books* have what the bank has done and what people
have ordered, and they alone judge, by matching each second payment with one of the *excuses*.
No rule of theirs depends on time, so a slow machine cannot cause a fault.
"""
