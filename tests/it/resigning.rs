//! `resign` on any replica, in any order.
