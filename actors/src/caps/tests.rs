//! The caps of one node, in paused time.
