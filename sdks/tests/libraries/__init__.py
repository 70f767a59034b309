"""Needs the packages that .ci/libraries installs."""
