"""What Crane promises to agents of other frameworks, shown with the real frameworks, real nodes and a fake provider.

`.ci/frameworks` installs the frameworks and runs these tests. Each agent in apps/ works on the same ticket: it looks up
two orders and the stock, asks a second agent about the rules, refunds, and reports. The provider counts what each
ticket has paid for, and can stop an agent at any *point* of its work, so that a test can crash something there.

The programs in apps/styles/ are small instead. `ways` runs each in the process of the tests: without Crane,
undisturbed, and replayed.
"""
