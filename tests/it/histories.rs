//! What a server has been through, and what kind of server it is.
