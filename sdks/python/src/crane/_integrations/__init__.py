"""One file for each library that the SDK hooks into. `_patches.table` says where each hook is set."""
