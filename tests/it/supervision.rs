//! Programs that are hard to stop, and places that allow little.
