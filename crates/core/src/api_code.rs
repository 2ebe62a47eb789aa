//! The kinds of failed requests to the API server, which the client and the metrics share.

use crate::labels;

labels! {
    /// The kind of a failed request to the API server.
    pub enum Code {
        /// 400: this server does not understand the request.
        BadRequest = "400",
        /// 401: the token is not valid, or no longer valid.
        Unauthorized = "401",
        /// 403: an RBAC permission is missing.
        Forbidden = "403",
        /// 404: the object, or its kind, does not exist.
        NotFound = "404",
        /// 409: the object has changed since it was read, or exists already.
        Conflict = "409",
        /// 422: the server rejects a value in the request.
        Unprocessable = "422",
        /// 429: too many requests.
        TooMany = "429",
        /// 500 and above.
        Server = "5xx",
        /// The request timed out.
        Timeout = "timeout",
        /// The connection failed or broke.
        Connect = "connect",
        /// The server's certificate is not valid.
        Tls = "tls",
        /// Anything else.
        Other = "other",
    }
}

impl Code {
    /// Maps an HTTP error status to its code.
    #[must_use]
    pub const fn of_status(status: u16) -> Self {
        match status {
            400 => Self::BadRequest,
            401 => Self::Unauthorized,
            403 => Self::Forbidden,
            404 => Self::NotFound,
            409 => Self::Conflict,
            422 => Self::Unprocessable,
            429 => Self::TooMany,
            500..=599 => Self::Server,
            // Redirects, and statuses that no API server uses.
            _ => Self::Other,
        }
    }

    /// Returns true if the server has definitely rejected the request. Otherwise it may still apply it.
    #[must_use]
    pub const fn is_final(self) -> bool {
        match self {
            Self::BadRequest
            | Self::Unauthorized
            | Self::Forbidden
            | Self::NotFound
            | Self::Conflict
            | Self::Unprocessable
            | Self::TooMany => true,
            // A gateway may respond although the server applies the request.
            Self::Server | Self::Timeout | Self::Connect | Self::Tls | Self::Other => false,
        }
    }

    /// Returns true if retries fail until an operator acts, for example by granting an RBAC permission.
    #[must_use]
    pub const fn needs_operator(self) -> bool {
        match self {
            Self::BadRequest | Self::Forbidden | Self::NotFound | Self::Unprocessable | Self::Tls | Self::Other => true,
            Self::Unauthorized | Self::Conflict | Self::TooMany | Self::Server | Self::Timeout | Self::Connect => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_status_has_its_code() {
        for status in [400, 401, 403, 404, 409, 422, 429] {
            assert_eq!(Code::of_status(status).as_str(), status.to_string());
        }
        for (status, code) in [(500, "5xx"), (503, "5xx"), (599, "5xx"), (302, "other"), (418, "other")] {
            assert_eq!(Code::of_status(status).as_str(), code, "{status}");
        }
    }
}
