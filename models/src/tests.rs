//! Wires and client against the fake provider.
