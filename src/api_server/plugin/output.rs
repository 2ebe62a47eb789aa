//! Parses the output of a credential plugin. No error quotes it.

use std::time::SystemTime;

use k8s_openapi::jiff::Timestamp;
use serde_json::Value;

use super::error::OutputError;
use crate::api_server::credential::{ClientCertificate, Credential};
use crate::input;

/// Returns true if client-go knows this `apiVersion` of an ExecCredential.
pub(crate) fn is_current_version(version: &str) -> bool {
    matches!(version, "client.authentication.k8s.io/v1" | "client.authentication.k8s.io/v1beta1")
}

/// The format of a plugin's output.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Format {
    /// An ExecCredential of this `apiVersion`.
    ExecCredential(String),
    /// The output of the `gcp` auth provider's command: a bare token, or JSON with values at paths such as `{.a.b}`.
    Gcp { token_key: Option<String>, expiry_key: Option<String> },
}

/// The result of a successful run.
pub(super) struct Output {
    pub(super) credential: Credential,
    pub(super) expires: Option<SystemTime>,
    /// The reason why kubectl would reject the output.
    pub(super) warning: Option<&'static str>,
}

impl Format {
    /// Parses a plugin's stdout.
    pub(super) fn parse(&self, stdout: Vec<u8>) -> Result<Output, OutputError> {
        let text = input::text(&stdout).map_err(|_| OutputError::NotText)?;
        match self {
            Self::ExecCredential(version) => exec_credential(&document(&text)?, version),
            Self::Gcp { token_key: None, .. } => {
                Ok(Output { credential: bearer(&text)?, expires: None, warning: None })
            }
            Self::Gcp { token_key: Some(token_key), expiry_key } => {
                let document = document(&text)?;
                let field = |key: &str| {
                    let path = key.trim_matches(['"', '{', '}', '$', '.']).split('.');
                    path.fold(&document, |value, name| &value[name]).as_str()
                };
                let credential = bearer(field(token_key).ok_or(OutputError::NoTokenAtKey)?)?;
                Ok(Output { credential, expires: expiry(expiry_key.as_deref().and_then(field))?, warning: None })
            }
        }
    }
}

/// Parses JSON or YAML, both of which client-go accepts.
fn document(text: &str) -> Result<Value, OutputError> {
    let document = serde_json::from_str::<Value>(text).ok().or_else(|| serde_saphyr::from_str(text).ok());
    document.filter(Value::is_object).ok_or(OutputError::NoObject)
}

fn exec_credential(document: &Value, version: &str) -> Result<Output, OutputError> {
    let field = |name| document["status"][name].as_str().filter(|text| !text.is_empty());
    let mut credential = field("token").map(bearer).transpose()?.unwrap_or_default();
    credential.certificate = match (field("clientCertificateData"), field("clientKeyData")) {
        (Some(chain), Some(key)) => {
            let certificate = ClientCertificate::new(chain.into(), key.into());
            Some(certificate.map_err(OutputError::Certificate)?)
        }
        _ if credential.authorization.is_some() => None,
        _ => return Err(OutputError::NoCredential),
    };

    let is_as_configured = document["apiVersion"] == version && document["kind"] == "ExecCredential";
    let has_half_a_pair = field("clientCertificateData").is_some() != field("clientKeyData").is_some();
    let warning = if has_half_a_pair {
        Some("returns only one of a client certificate and its key, which kubectl rejects")
    } else {
        (!is_as_configured).then_some("returns no ExecCredential of the configured apiVersion, which kubectl requires")
    };

    Ok(Output { credential, expires: expiry(field("expirationTimestamp"))?, warning })
}

fn bearer(token: &str) -> Result<Credential, OutputError> {
    Credential::bearer(token).ok_or(OutputError::Token)
}

fn expiry(text: Option<&str>) -> Result<Option<SystemTime>, OutputError> {
    let time = text.map(|text| within_limits(text).parse::<Timestamp>()).transpose();
    let time = time.map_err(|_| OutputError::Expiry)?;
    // Go programs write the year 1 for a time that is not set.
    Ok(time.filter(|time| *time >= Timestamp::UNIX_EPOCH).map(SystemTime::from))
}

/// Adapts a time that Go accepts to the parser, which allows nine decimals and no time after 9999-12-30.
fn within_limits(time: &str) -> String {
    let time = time.strip_prefix("9999-").map_or_else(|| time.to_owned(), |rest| format!("9998-{rest}"));
    let Some((seconds, rest)) = time.split_once('.') else { return time };
    let (decimals, offset) = rest.split_at(rest.find(|ch: char| !ch.is_ascii_digit()).unwrap_or(rest.len()));
    format!("{seconds}.{decimals:.9}{offset}")
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use serde_json::json;

    use super::*;

    const VERSION: &str = "client.authentication.k8s.io/v1";

    fn parse(status: &Value) -> Result<Output, OutputError> {
        let document = json!({"apiVersion": VERSION, "kind": "ExecCredential", "status": status});
        Format::ExecCredential(VERSION.to_owned()).parse(document.to_string().into_bytes())
    }

    #[test]
    fn an_expiry_is_optional_and_may_be_unset_as_in_go() {
        let expires = |time: Value| parse(&json!({"token": "t", "expirationTimestamp": time})).unwrap().expires;
        assert_eq!(expires(Value::Null), None);
        assert_eq!(expires(json!("0001-01-01T00:00:00Z")), None);
        assert_eq!(expires(json!("1970-01-01T01:00:00+01:00")), Some(SystemTime::UNIX_EPOCH));
        let nanoseconds = std::time::Duration::from_nanos(123_456_789);
        assert_eq!(expires(json!("1970-01-01T00:00:00.123456789012Z")), Some(SystemTime::UNIX_EPOCH + nanoseconds));
        assert!(expires(json!("9999-12-31T23:59:59-08:00")) > expires(json!("9000-01-01T00:00:00Z")));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]
        #[test]
        fn no_error_quotes_the_output(parts in vec(prop::option::of("[\\PC\n]{0,6}S3cr3t.{0,6}"), 5)) {
            let status = json!({
                "token": parts[0], "clientCertificateData": parts[1], "clientKeyData": parts[2],
                "expirationTimestamp": parts[3],
            });
            let bare = Format::ExecCredential(VERSION.to_owned()).parse(parts[4].clone().unwrap_or_default().into());
            for error in [parse(&status), bare].into_iter().filter_map(Result::err) {
                prop_assert!(!error.to_string().contains("S3cr3t"), "{error}");
            }
        }
    }
}
