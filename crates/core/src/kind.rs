//! Node errors: the reasons why a reply does not count as a vote, each with a label, a message and a remedy.
//!
//! A row of the tables below has the variant, its label (or its general [`Kind`]), the cause, a short hint, and the
//! remedy.

/// Joins a cause and its hint, if it has one.
macro_rules! advice {
    ($cause:literal, "") => {
        $cause
    };
    ($cause:literal, $hint:tt) => {
        concat!($cause, ": ", $hint)
    };
}

/// Defines [`Kind`] from the table below, so that no error can lack a label, a message or a remedy.
macro_rules! kinds {
    ($($(#[$doc:meta])* $name:ident $word:literal $cause:literal $hint:tt $remedy:literal;)*) => {
        /// The reason why a node's reply does not count as a vote.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        pub enum Kind {
            $($(#[$doc])* $name,)*
            /// One of the other kinds, with a more precise cause.
            Exact(Cause),
        }

        impl Kind {
            /// All kinds that have a label of their own.
            pub const ALL: [Self; [$($word),*].len()] = [$(Self::$name),*];

            /// Returns the label used in metrics and logs.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$name => $word,)*
                    Self::Exact(cause) => cause.general().as_str(),
                }
            }

            /// Returns a description of the error.
            #[must_use]
            pub const fn cause(self) -> &'static str {
                match self {
                    $(Self::$name => $cause,)*
                    Self::Exact(cause) => cause.cause(),
                }
            }

            /// Returns the description with a short hint, which refers to the CLI's flags.
            #[must_use]
            pub const fn advice(self) -> &'static str {
                match self {
                    $(Self::$name => advice!($cause, $hint),)*
                    Self::Exact(cause) => cause.advice(),
                }
            }

            /// Returns the remedy alone, for a message that already names the cause.
            #[must_use]
            pub const fn remedy(self) -> &'static str {
                match self {
                    $(Self::$name => $remedy,)*
                    Self::Exact(cause) => cause.remedy(),
                }
            }
        }
    };
}

kinds! {
    /// No answer within the node timeout.
    Timeout "timeout"
        "no answer within the node timeout"
        ""
        "check that it runs and can be reached, or raise --connect-timeout";
    /// The host name does not resolve.
    Dns "dns"
        "the host name cannot be resolved"
        "check the name in --redis"
        "check the host name in --redis, and DNS on this host";
    /// The connection was refused, reset or closed, or the host is unreachable.
    Connect "connect"
        "refused, closed or unreachable"
        "check the address, the scheme and that the server runs"
        "check the address, the scheme (rediss:// for TLS), and that the server runs";
    /// An invalid certificate, or a server without TLS.
    Tls "tls"
        "TLS failed"
        "check that the server has TLS (rediss://), its certificate and --redis-ca-file"
        "check that the server has TLS (rediss://), its certificate, and --redis-ca-file";
    /// The connection was closed before the TLS handshake, as happens when a server has too many connections.
    TlsClosed "tls-closed"
        "closed before TLS began"
        "the server has too many connections (raise maxclients), or no TLS on this port"
        "raise maxclients there, or check that the server has TLS on this port";
    /// NOAUTH, WRONGPASS.
    Auth "auth"
        "the password or user is wrong"
        "check the URL, REDLEADER_REDIS_PASSWORD, --redis-username and --redis-password-file"
        "check the URL, REDLEADER_REDIS_PASSWORD, --redis-username and --redis-password-file";
    /// Protected mode: only local clients are accepted.
    ProtectedMode "protected-mode"
        "the server is in protected mode and accepts only local clients"
        "set a password there"
        "set a password there (requirepass), after giving it to the server's other clients";
    /// An ACL or RBAC permission is missing.
    Noperm "noperm"
        "the user lacks an ACL permission"
        "see docs/reference/permissions.md"
        "grant the missing ACL permissions, with the command below";
    /// The server is a read-only replica.
    Readonly "readonly"
        "this is a replica"
        "name the primary"
        "name the primary in --redis";
    /// The server is loading its data.
    Loading "loading"
        "the server is still loading its data"
        "wait"
        "wait until it has loaded its data";
    /// The server is a replica that has lost its primary.
    Masterdown "masterdown"
        "this is a replica without its primary"
        "name the primary"
        "name the primary in --redis";
    /// The server cannot persist its data and rejects writes.
    Misconf "misconf"
        "the server cannot save its data and rejects writes"
        "see its log"
        "see its log: it cannot write to its disk";
    /// Memory is full.
    Oom "oom"
        "the server's memory is full"
        "raise maxmemory or use it for locks only"
        "raise maxmemory if the host has room, or use a separate server for locks";
    /// Too few replicas for `min-replicas-to-write`.
    Noreplicas "noreplicas"
        "too few replicas for min-replicas-to-write"
        "attach some, or lower it"
        "attach replicas, or lower min-replicas-to-write if no other application relies on it";
    /// A script runs for too long.
    Busy "busy"
        "a script blocks the server"
        "find out where it comes from, or use SCRIPT KILL"
        "find out where the script comes from, or use SCRIPT KILL";
    /// The Redis Cluster is down.
    Clusterdown "clusterdown"
        "the cluster is down, and cluster shards are not independent nodes"
        "name standalone servers"
        "name a standalone server: cluster shards are not independent nodes";
    /// The server is a Redis Cluster shard, which is not an independent node.
    Moved "moved"
        "a cluster shard is not an independent node"
        "name standalone servers"
        "name a standalone server: cluster shards are not independent nodes";
    /// The key has data of another program.
    Wrongtype "wrongtype"
        "the key holds other data"
        "choose another --lock"
        "find out what wrote the key, or stop all replicas and choose another --lock";
    /// The URL names a database that the server does not have.
    Database "database"
        "the server has no such database"
        "check the number in the URL"
        "check the number of the database in its URL";
    /// Too many connections.
    Maxclients "maxclients"
        "the server has too many connections"
        "raise maxclients"
        "raise maxclients there, or find out which clients have so many connections";
    /// A proxy that cannot reach the server behind it.
    Upstream "upstream"
        "a proxy cannot reach the server behind it"
        "check that server"
        "check the server behind the proxy, or connect without the proxy";
    /// The server is a Redis Sentinel, which stores no keys.
    Sentinel "sentinel"
        "this is a Sentinel, which stores no keys"
        "name standalone servers"
        "name standalone servers in --redis, not the Sentinel";
    /// The server is too old, or cannot run scripts.
    Unsupported "unsupported"
        "the server is older than 5.0, or lacks a command that the lock needs"
        "`redleader doctor` names it"
        "enable that command, or connect without the proxy";
    /// The state was written by a later version.
    NewerState "newer-state"
        "the state was written by a later redleader"
        "upgrade this one"
        "upgrade this redleader";
    /// The state cannot be read.
    BadState "bad-state"
        "the lock's state key cannot be read"
        "see docs/guides/redis.md on how to repair it"
        "DEL that key on one node at a time, which then has no vote for one quarantine";
    /// The server does not show its run_id.
    NoRunId "no-run-id"
        "INFO gives no run_id, or a proxy spreads the commands over several servers"
        "connect to the server itself"
        "allow INFO, and connect without a proxy that spreads the commands";
    /// A replica could take over behind the connection undetected.
    UnseenFailover "unseen-failover"
        "INFO shows no master_replid, so an unnoticed failover could lead to two leaders"
        "see --allow-unseen-failover"
        "make INFO show master_replid, or see --allow-unseen-failover in docs/guides/single-redis.md";
    /// The only Redis node had Redis replicas when this process started.
    Replicated "replicated"
        "the only Redis node is replicated, so a failover can cause two leaders"
        "use 3 independent Redis nodes or a Lease, or accept the risk with --allow-replicated-node (in Helm, \
         redis.allowReplicatedNode)"
        "use 3 independent Redis nodes or a Lease, or accept the risk with --allow-replicated-node (in Helm, \
         redis.allowReplicatedNode)";
    /// Another address of the list is the same server.
    SameNode "same-node"
        "two addresses lead to the same server"
        "check --redis"
        "name each server once, by one address, and no replicas";
    /// The node's clock stepped, or is far from the others'.
    Clock "clock"
        "the node's clock stepped, or differs from the others"
        "check NTP there"
        "check NTP there, and stop the server before you step its clock";
    /// A reply that does not match the request.
    Protocol "protocol"
        "the reply is not valid in the Redis protocol, or does not match the request"
        "check the address"
        "check the address: the server there is not Redis";
    /// Anything else.
    Unknown "unknown"
        "an unknown error"
        "see the server's log"
        "see the server's log";
}

impl Kind {
    /// Returns the general kind, without a precise [`Cause`].
    #[must_use]
    pub const fn general(self) -> Self {
        if let Self::Exact(cause) = self { cause.general() } else { self }
    }

    /// Returns true if the node can never vote with its current configuration, so waiting does not help.
    #[must_use]
    pub const fn is_final(self) -> bool {
        matches!(self.general(), Self::Moved | Self::SameNode | Self::Sentinel | Self::Unsupported | Self::NewerState)
    }

    /// Returns true if the node rejects writes: it answers lock checks and deletes keys, but grants nothing.
    #[must_use]
    pub const fn refuses_writes(self) -> bool {
        matches!(self.general(), Self::Oom | Self::Misconf | Self::Noreplicas | Self::Noperm)
    }
}

/// Defines [`Cause`] from the table below.
macro_rules! causes {
    ($($(#[$doc:meta])* $name:ident $kind:ident $cause:literal $hint:tt $remedy:literal;)*) => {
        /// A more precise cause within a [`Kind`].
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        pub enum Cause {
            $($(#[$doc])* $name,)*
        }

        impl Cause {
            /// Returns the kind whose label this cause shares.
            #[must_use]
            pub const fn general(self) -> Kind {
                match self {
                    $(Self::$name => Kind::$kind,)*
                }
            }

            /// Returns a description of the error.
            #[must_use]
            pub const fn cause(self) -> &'static str {
                match self {
                    $(Self::$name => $cause,)*
                }
            }

            /// Returns the description with a short hint, which refers to the CLI's flags.
            #[must_use]
            pub const fn advice(self) -> &'static str {
                match self {
                    $(Self::$name => advice!($cause, $hint),)*
                }
            }

            /// Returns the remedy alone, for a message that already names the cause.
            #[must_use]
            pub const fn remedy(self) -> &'static str {
                match self {
                    $(Self::$name => $remedy,)*
                }
            }
        }
    };
}

causes! {
    /// `auth`: the server requires a password, and none was given.
    NoPassword Auth
        "the server wants a password, and none was given"
        "set --redis-password-file"
        "set --redis-password-file, or a password in the URL";
    /// `auth`: the server has no password, and was given one.
    NeedlessPassword Auth
        "the server has no password, and one was given"
        "leave it out here, or set it there (requirepass)"
        "leave the password out here, or set it there (requirepass) and in the server's other clients";
    /// `auth`: the server is too old to support users.
    NeedlessUser Auth
        "the server does not support users"
        "leave out --redis-username, and the user in the URL"
        "leave out --redis-username, and the user in the URL";
    /// `auth`: the password file is unusable.
    PasswordFile Auth
        "the password file is missing, empty or damaged"
        "fix the file of --redis-password-file"
        "fix the file of --redis-password-file";
    /// `tls`: the CA file is unusable.
    CaFile Tls
        "the CA file is missing or damaged"
        "fix the file of --redis-ca-file"
        "fix the file of --redis-ca-file";
    /// `tls`: the client certificate file is unusable.
    CertFile Tls
        "the certificate file is missing or damaged"
        "fix the file of --redis-cert-file"
        "fix the file of --redis-cert-file";
    /// `tls`: the client key file is unusable.
    KeyFile Tls
        "the key file is missing, damaged or for another certificate"
        "fix the file of --redis-key-file"
        "fix the file of --redis-key-file";
    /// `tls`: the server requires a client certificate, and none was given.
    NoCertificate Tls
        "the server wants a client certificate, and got none"
        "set --redis-cert-file and --redis-key-file"
        "set --redis-cert-file and --redis-key-file: the server requires a client certificate";
    /// `tls`: the server rejects the client certificate as expired.
    ExpiredCertificate Tls
        "the server rejects the client certificate as expired"
        "renew --redis-cert-file"
        "renew the certificate in --redis-cert-file";
    /// `tls`: the server does not trust the CA of the client certificate.
    ForeignCertificate Tls
        "the server does not trust the CA of the client certificate"
        "check --redis-cert-file, or make the server trust that CA"
        "check --redis-cert-file, or make the server trust the CA that signed it";
    /// `tls`: the server rejects the client certificate for another reason.
    RefusedCertificate Tls
        "the server rejects the client certificate"
        "check the dates and the purpose of --redis-cert-file"
        "check the dates and the purpose of --redis-cert-file";
    /// `connect`: the limit of open files is reached.
    OpenFiles Connect
        "this process may open no more files or connections"
        "raise its limit (ulimit -n), or the host's"
        "raise the limit of open files (ulimit -n) on this host";
    /// `unsupported`: AUTH is unknown.
    NoAuthCommand Unsupported
        "the command AUTH does not work there"
        "it was renamed, or a proxy lacks it"
        "enable that command, or reach the server without the proxy";
    /// `unsupported`: EVAL is unknown.
    NoEvalCommand Unsupported
        "the command EVAL does not work there"
        "it was renamed, or a proxy lacks it"
        "enable that command, or reach the server without the proxy";
    /// `unsupported`: SELECT is unknown.
    NoSelectCommand Unsupported
        "the command SELECT does not work there"
        "enable it, or leave the database out of the URL"
        "enable that command, or leave the database out of the URL";
    /// `unsupported`: other commands can run in the middle of a script.
    NotAtomic Unsupported
        "the server may run other commands in the middle of a script"
        "use Redis or Valkey"
        "use Redis or Valkey: two replicas could get this server's vote at once";
    /// `connect`: the Kubernetes API server is unavailable.
    ApiAway Connect
        "the API server cannot be reached, or fails"
        "check it, network policies and --kube-proxy"
        "check the API server, network policies and --kube-proxy";
    /// `auth`: the API server returned 401.
    ApiToken Auth
        "the API server rejects the token"
        "check the pod's service account"
        "check the pod's service account, and restart the pod";
    /// `noperm`: the API server returned 403.
    ApiForbidden Noperm
        "the service account lacks an RBAC permission on the Lease"
        "grant get, watch, update and create"
        "grant get, watch and update on the Lease, and create on leases: docs/guides/lease-backend.md has the Role";
    /// `busy`: the API server returned 429.
    ApiBusy Busy
        "the API server has too many requests"
        "give Leases a higher priority there"
        "give the service account's requests for Leases a higher priority, with a FlowSchema";
    /// `unsupported`: the API server stored another Lease than the one that was sent.
    Altered Unsupported
        "an admission webhook or policy alters the Lease's holder, times or annotations"
        "exempt the Lease from it"
        "exempt the Lease from mutating admission, which must keep its spec and the annotation redleader.dev/token";
    /// `unsupported`: the Lease has another purpose.
    NoLock Unsupported
        "the Lease mirrors another lock, or the control plane chooses its holder"
        "name another one in --lease"
        "name another Lease in --lease, or delete this one if nothing uses it any more";
    /// `connect`: the TLS handshake with the API server failed.
    ApiTls Connect
        "TLS with the API server fails"
        "check the server's name, its CA and any client certificate"
        "check the name and the issuer of the server's certificate, and the validity of any client certificate";
    /// `connect`: the proxy opened no tunnel to the API server.
    ApiProxy Connect
        "the proxy is unreachable, or opens no tunnel to the API server"
        "check --kube-proxy, or proxy-url, HTTPS_PROXY and NO_PROXY"
        "check the proxy and its login: --kube-proxy, or with a kubeconfig proxy-url, HTTPS_PROXY and NO_PROXY";
    /// `connect`: the API server of a kubeconfig is unavailable.
    KubeconfigServer Connect
        "the API server cannot be reached, or fails"
        "check it, and the kubeconfig's context and server"
        "check the API server, and that the kubeconfig's context and server are the intended ones";
    /// `unknown`: the server's URL does not lead to the Kubernetes API.
    KubeconfigPath Unknown
        "the server has no Kubernetes API at this URL"
        "check the scheme and the path of the kubeconfig's server"
        "check the scheme and the path of the kubeconfig's server";
    /// `auth`: the API server returned 401 for a kubeconfig's user.
    KubeconfigUser Auth
        "the API server rejects the kubeconfig's credentials"
        "log in again, or renew them"
        "log in again, or renew the token or certificate of the kubeconfig's user";
    /// `auth`: the credential plugin has failed or has not finished.
    KubeconfigPlugin Auth
        "the kubeconfig's credential plugin delivers no credential"
        "see its messages on stderr"
        "see the plugin's messages on stderr, and try the same kubeconfig with kubectl";
    /// `noperm`: the API server returned 403 for a kubeconfig's user.
    KubeconfigForbidden Noperm
        "the kubeconfig's user lacks an RBAC permission on the Lease"
        "grant get, watch, update and create"
        "grant get, watch and update on the Lease, and create on leases: docs/guides/lease-backend.md has the Role";
    /// `timeout`: the limit was that of a request, and not that of connecting.
    SlowReply Timeout
        "no answer within the node timeout"
        ""
        "check the server's load and the network, or raise --node-timeout on all replicas";
}

#[cfg(test)]
mod tests {
    use super::Kind;

    #[test]
    fn advice_is_the_cause_with_its_hint_if_it_has_one() {
        assert_eq!(Kind::Timeout.advice(), "no answer within the node timeout");
        assert_eq!(Kind::Readonly.advice(), "this is a replica: name the primary");
    }
}
