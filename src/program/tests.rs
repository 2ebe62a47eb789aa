//! Tests of several modules of the binary together.

mod simulation;
